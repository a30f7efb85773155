/**
 * Reads config entries and intentions written in HCL or JSON, from a file or standard input. The server validates the
 * fields. Commands need only the parsed object and a few of its string fields.
 */
import { errorMessageOf, HanseError } from '#base'
import { parseHcl } from '#codec'
import type { CommandContext } from './command.ts'
import { cliError } from './errors.ts'
import { readArgumentText } from './input.ts'

/** An object parsed from HCL or JSON. */
export type ParsedHclOrJson = ReturnType<typeof parseHcl>

/**
 * Parses the object in a file, or in standard input if the name is "-".
 *
 * @param errorPrefix - error prefix, such as "Failed to decode config entry input"
 * @throws FILE_UNREADABLE, INPUT_TOO_LARGE; ARGUMENTS if the text is neither JSON nor HCL
 */
export async function readHclOrJsonFile(
  word: string,
  errorPrefix: string,
  context: Pick<CommandContext, 'stdin' | 'signal'>,
): Promise<ParsedHclOrJson> {
  const text = await readArgumentText(word === '-' ? word : `@${word}`, context)
  const source = { file: word === '-' ? 'standard input' : word }
  try {
    return parseHcl(text, source)
  } catch (error) {
    const hint = error instanceof HanseError ? (error.hint ?? '') : ''
    throw cliError('REQUEST_FAILED', { doing: errorPrefix, reason: errorMessageOf(error), hint }, error)
  }
}

/** Returns a string field in either JSON or HCL spelling ("Kind" or "kind"), or '' if it is missing or not a string. */
export function getHclOrJsonStringField(entry: ParsedHclOrJson, key: string): string {
  const spelt = [key, key.toLowerCase()].find((each) => Object.hasOwn(entry, each))
  const value = spelt === undefined ? undefined : entry[spelt]
  return typeof value === 'string' ? value : ''
}
