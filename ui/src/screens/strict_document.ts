// xterm.js styles itself by <style> elements and style attributes, which the content security policy forbids. It takes
// the document that it works with as an option: this one does the same by the CSS object model, which is allowed.

function styleElement(sheets: CSSStyleSheet[]): HTMLElement {
  const [element, sheet] = [document.createElement("template"), new CSSStyleSheet()];
  sheets.push(sheet);
  document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];
  return Object.defineProperty(element, "textContent", { set: (rules: string) => sheet.replaceSync(rules) });
}

function setAttribute(this: HTMLElement, name: string, value: string): void {
  if (name === "style") this.style.cssText = value;
  else Element.prototype.setAttribute.call(this, name, value);
}

export function strictDocument(): { document: Document; dispose(): void } {
  const sheets: CSSStyleSheet[] = [];
  const createElement = (tag: string) => {
    if (tag === "style") return styleElement(sheets);
    return tag === "span" ? Object.assign(document.createElement(tag), { setAttribute }) : document.createElement(tag);
  };
  return {
    document: new Proxy(document, {
      get(real, name) {
        const found = name === "createElement" ? createElement : Reflect.get(real, name);
        return typeof found === "function" ? found.bind(real) : found;
      },
    }),
    dispose() {
      document.adoptedStyleSheets = document.adoptedStyleSheets.filter((each) => !sheets.includes(each));
    },
  };
}
