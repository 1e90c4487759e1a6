import { readFileSync } from "node:fs";
import { join } from "node:path";
import { run, scratch } from "./processes.js";

export interface Certificate {
  file: string;
  cert: string;
  key: string;
}

export const loopbackServer = ["basicConstraints=CA:FALSE", "subjectAltName=IP:127.0.0.1"];

/** Creates a certificate, which is self-signed unless it has an issuer. */
export async function issue(name: string, extensions: string[], issuer?: Certificate): Promise<Certificate> {
  const file = join(scratch, `${name}.pem`);
  await run("openssl", [
    ..."req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes".split(" "),
    "-subj", `/CN=${name}`, "-out", file, "-keyout", `${file}.key`,
    ...extensions.flatMap((extension) => ["-addext", extension]),
    ...(issuer ? ["-CA", issuer.file, "-CAkey", `${issuer.file}.key`] : []),
  ]);
  return { file, cert: readFileSync(file, "utf8"), key: readFileSync(`${file}.key`, "utf8") };
}
