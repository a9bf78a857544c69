import type { Image } from "../../api/types";

export const imageName = (image: Image) =>
  image.aliases[0]?.name ??
  image.update_source?.alias ??
  image.properties.description ??
  image.fingerprint.slice(0, 12);
