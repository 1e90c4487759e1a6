// A trusted certificate need not be a root: a worker passes the last certificate of the master's chain to its commands.
import { X509Certificate } from "node:crypto";

const serverAuth = "1.3.6.1.5.5.7.3.1";
/** The DER suffix that "openssl x509 -addtrust serverAuth" appends to a certificate. */
const trustedForServers = Buffer.from("300c300a06082b06010505070301", "hex");
const certificates = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** Returns the TLS options that trust the given PEM certificates. Default: those of Node.js. */
export function trustOptions(ca: string[] | undefined): { ca?: string[]; allowPartialTrustChain?: boolean } {
  if (!ca) return {};
  if (hasPartialChains()) return { ca, allowPartialTrustChain: true };
  return { ca: ca.map((bundle) => bundle.replace(certificates, markIntermediate)) };
}

/** Returns the remedy for a certificate that TLS has rejected with the error code. */
export function trustRemedy(code: string | undefined): string {
  const remedy = "set MW_TLS_CA to the CA's file";
  if (hasPartialChains() || code !== "UNABLE_TO_VERIFY_LEAF_SIGNATURE") return remedy;
  return `${remedy}, and append that file to the master's --api-cert; ` +
    "trusting a master's certificate without its CA needs Node.js 20.18 or 22.9";
}

/** Reports whether Node.js has the option allowPartialTrustChain. Other versions ignore it. */
function hasPartialChains(): boolean {
  const [major = 0, minor = 0] = process.versions.node.split(".").map(Number);
  return major > 22 || (major === 22 && minor >= 9) || (major === 20 && minor >= 18);
}

/** Converts an intermediate CA to the format in which OpenSSL accepts it as the end of a chain. */
function markIntermediate(pem: string): string {
  let certificate: X509Certificate;
  try {
    certificate = new X509Certificate(pem);
  } catch {
    return pem; // TLS ignores invalid certificates.
  }
  const isIntermediate = certificate.ca && !certificate.checkIssued(certificate);
  const isForServers = certificate.keyUsage?.includes(serverAuth) ?? true; // The mark would override this restriction.
  if (!isIntermediate || !isForServers) return pem;
  const lines = Buffer.concat([certificate.raw, trustedForServers]).toString("base64").replace(/.{1,64}/g, "$&\n");
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----`;
}
