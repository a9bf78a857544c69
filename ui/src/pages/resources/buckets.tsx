import { SelectField } from "../../widgets/fields";
import { descriptionColumn } from "../columns";
import { defineView } from "./view";

export const bucketView = defineView<{ description: string; s3_url: string }>({
  hint: "A bucket stores objects, which programs read and write through the S3 API.",
  columns: [{ title: "S3 URL", value: ({ s3_url }) => s3_url, look: "code" }, descriptionColumn],
  fitsInto: ({ driver }) => driver === "cephobject",
  inherited: true,
});

export const bucketKeyView = defineView<{ role: string }>({
  hint: "A key gives access to this bucket. An empty access key or secret key is generated.",
  fields: { role: (of) => <SelectField label="Role" of={of} options={["read-only", "admin"]} /> },
  initial: () => ({ role: "read-only" }),
  inherited: true,
});
