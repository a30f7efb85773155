/**
 * Reads a value given on the command line: literal `text`, `@file`, or `-` for standard input.
 */
import { readFileSync, statSync } from 'node:fs'
import { addAbortSignal } from 'node:stream'
import { errorMessageOf } from '#base'
import { decodeFileText } from '#codec'
import type { CommandContext } from './command.ts'
import { cliError } from './errors.ts'

/**
 * Maximum size of a command's input. The limit is far above the server's limit for one KV value, because the input can
 * be a whole `kv export`.
 */
export const MAX_INPUT_BYTES = 256 * 1024 * 1024

async function readStdin({ stdin, signal }: Pick<CommandContext, 'stdin' | 'signal'>): Promise<Buffer> {
  const chunks: Buffer[] = []
  let length = 0
  for await (const chunk of addAbortSignal(signal, stdin)) {
    const bytes = Buffer.from(chunk)
    length += bytes.length
    if (length > MAX_INPUT_BYTES) {
      throw cliError('INPUT_TOO_LARGE', { source: 'standard input', limitBytes: MAX_INPUT_BYTES })
    }
    chunks.push(bytes)
  }
  return Buffer.concat(chunks)
}

function readFile(path: string): Buffer {
  try {
    if (statSync(path).size > MAX_INPUT_BYTES) {
      throw cliError('INPUT_TOO_LARGE', { source: path, limitBytes: MAX_INPUT_BYTES })
    }
    return readFileSync(path)
  } catch (error) {
    throw cliError('FILE_UNREADABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

/** Reads an argument's value as text. @throws FILE_UNREADABLE, INPUT_TOO_LARGE, TEXT_ENCODING */
export async function readArgumentText(
  word: string,
  context: Pick<CommandContext, 'stdin' | 'signal'>,
): Promise<string> {
  const name = word === '-' ? 'standard input' : word.startsWith('@') ? word.slice(1) : 'the argument'
  return decodeFileText(await readArgumentBytes(word, context), name)
}

/** Reads an argument's value as bytes. @throws FILE_UNREADABLE, INPUT_TOO_LARGE */
export async function readArgumentBytes(
  word: string,
  context: Pick<CommandContext, 'stdin' | 'signal'>,
): Promise<Buffer> {
  if (word === '-') return readStdin(context)
  return word.startsWith('@') ? readFile(word.slice(1)) : Buffer.from(word)
}
