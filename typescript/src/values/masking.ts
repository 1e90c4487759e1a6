// Masking would corrupt data that programs read, so such data is rejected if it contains a secret.

const remedy = "leave the secret out, or give the secret a value that does not occur in the data";

/** Throws if an encoded result contains one of the job's secrets. The master knows only their current values. */
export function checkForSecrets(result: string, secrets: Record<string, string>): void {
  for (const [variable, value] of Object.entries(secrets)) {
    if (value && [value, JSON.stringify(value).slice(1, -1)].some((form) => result.includes(form))) {
      throw new Error(`the result contains the value of the secret $${variable}, so it was not stored; ${remedy}`);
    }
  }
}

/** Returns the message for data in which 1.6.0 or an older release has masked a secret. */
export function storedMasked(subject: string): string {
  return `${subject} was stored with *** in place of the value of a secret; ${remedy}, and run the task again`;
}
