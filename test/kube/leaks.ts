/**
 * Finds secret values that leaked into logs or Kubernetes objects other than Secrets.
 */

/** Shorter fragments would produce false positives. */
const MIN_PART_CHARACTERS = 20

/** Searches `texts` for `secrets`, both keyed by name. @returns a sorted list of `TEXT has SECRET` */
export function leaks(secrets: ReadonlyMap<string, string>, texts: ReadonlyMap<string, string>): readonly string[] {
  const found = new Set<string>()
  for (const [secret, value] of secrets) {
    for (const form of formsOf(value)) {
      for (const [place, text] of texts) if (text.includes(form)) found.add(`${place} has ${secret}`)
    }
  }
  return [...found].sort()
}

/**
 * The forms in which a secret can appear: whole, as single lines of a key, or as a JWT's signature, and each of these
 * inside base64.
 */
function formsOf(value: string): readonly string[] {
  const lines = value.split('\n').filter((line) => line.length >= MIN_PART_CHARACTERS && !line.startsWith('-----'))
  const [, signature] = /^[\w-]+\.[\w-]+\.([\w-]+)$/.exec(value) ?? []
  return [...lines, ...(signature === undefined ? [] : [signature])].flatMap((part) => [part, ...inBase64(part)])
}

/**
 * Base64 encodes three bytes at a time, so a substring's encoding depends on its offset, and its first and last
 * characters on the adjacent bytes.
 */
function inBase64(text: string): readonly string[] {
  return [0, 1, 2].map((before) => {
    const encoded = Buffer.from(' '.repeat(before) + text).toString('base64')
    return encoded.slice(before === 0 ? 0 : 4, -4)
  })
}
