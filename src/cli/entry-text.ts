/**
 * Reads config entries and intentions written in HCL or JSON, from a file or standard input. The server validates the
 * fields. Commands need only the parsed object and a few of its string fields.
 */
import { HanseError, messageOf } from '#base'
import { parseHcl } from '#codec'
import type { CommandContext } from './command.ts'
import { cliError } from './errors.ts'
import { readText } from './input.ts'

/** An object parsed from HCL or JSON. */
export type ParsedEntry = ReturnType<typeof parseHcl>

/**
 * Parses the object in a file, or in standard input if the name is "-".
 *
 * @param errorPrefix - error prefix, such as "Failed to decode config entry input"
 * @throws FILE_UNREADABLE, INPUT_TOO_LARGE; ARGUMENTS if the text is neither JSON nor HCL
 */
export async function readEntryFile(
  word: string,
  errorPrefix: string,
  context: Pick<CommandContext, 'stdin' | 'signal'>,
): Promise<ParsedEntry> {
  const text = await readText(word === '-' ? word : `@${word}`, context)
  const source = { file: word === '-' ? 'standard input' : word }
  try {
    return parseHcl(text, source)
  } catch (error) {
    const hint = error instanceof HanseError ? (error.hint ?? '') : ''
    throw cliError('REQUEST_FAILED', { doing: errorPrefix, reason: messageOf(error), hint }, error)
  }
}

/** Returns a string field in either JSON or HCL spelling ("Kind" or "kind"), or '' if it is missing or not a string. */
export function entryStringField(entry: ParsedEntry, key: string): string {
  const spelt = [key, key.toLowerCase()].find((each) => Object.hasOwn(entry, each))
  const value = spelt === undefined ? undefined : entry[spelt]
  return typeof value === 'string' ? value : ''
}
