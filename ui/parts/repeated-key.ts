/**
 * Rejects a repeated key in JSON that a user has typed. The server cannot, because JSON.parse() keeps only the last value.
 */

/** Like JSON.parse(), but also throws if an object repeats a key. */
export function parseTypedJson<T>(json: string): T {
  const value = JSON.parse(json)
  const objects: Set<string>[] = []
  for (const { 0: token, 1: quoted, 2: colon, index } of json.matchAll(/("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|[{}]/g)) {
    if (token === '{') objects.push(new Set())
    else if (token === '}') objects.pop()
    else if (quoted && colon) {
      const key: string = JSON.parse(quoted)
      if (objects.at(-1)?.has(key))
        throw new Error(`The key ${quoted} is repeated on line ${json.slice(0, index).split('\n').length}`)
      objects.at(-1)?.add(key)
    }
  }
  return value
}
