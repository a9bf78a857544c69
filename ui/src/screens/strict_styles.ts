// xterm.js styles itself by <style> elements and style attributes, which the content security policy forbids.
// Here both are led through the CSS object model, which it allows: only a script of ours can use that.

// Its cells are spans, and get their true colours so.
HTMLSpanElement.prototype.setAttribute = function (this: HTMLElement, name: string, value: string) {
  if (name === "style") this.style.cssText = value;
  else Element.prototype.setAttribute.call(this, name, value);
};

/** Takes the rules that a <style> element would. */
function standIn(sheet: CSSStyleSheet): HTMLElement {
  const element = document.createElement("template");
  return Object.defineProperty(element, "textContent", { set: (rules: string) => sheet.replaceSync(rules) });
}

/** Runs what makes <style> elements. Returns what removes their rules again. */
export function withStyleSheets(opening: () => void): () => void {
  const sheets: CSSStyleSheet[] = [];
  const create = document.createElement.bind(document);
  const createElement = (tag: string) => {
    if (tag !== "style") return create(tag);
    const sheet = new CSSStyleSheet();
    sheets.push(sheet);
    document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];
    return standIn(sheet);
  };
  Object.assign(document, { createElement });
  try {
    opening();
  } finally {
    Reflect.deleteProperty(document, "createElement");
  }
  return () => {
    document.adoptedStyleSheets = document.adoptedStyleSheets.filter((each) => !sheets.includes(each));
  };
}
