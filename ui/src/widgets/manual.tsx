import { persistently } from "../api/http";
import { Dialog, openDialog } from "./dialog";
import { place } from "./router";
import { tell } from "./toasts";

/** Shows the part of the manual that is about the present page. */
export async function openManual(): Promise<void> {
  const pages = await persistently(() => import("./manual_pages")).catch(() => undefined);
  if (!pages) return tell("The manual could not be loaded. If the server was updated, reload the page.", true);
  openDialog(
    <Dialog title="Manual" kind="wide">
      <article class="manual">{pages.manualOf(place.value.parts[0] ?? "")}</article>
    </Dialog>,
  );
}
