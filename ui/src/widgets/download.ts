/** The browser saves it as it comes, however large it is. Without a name it takes the server's. */
export function download(url: string, name = ""): void {
  Object.assign(document.createElement("a"), { href: url, download: name }).click();
}
