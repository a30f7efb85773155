/**
 * Asks the operator to confirm a change.
 */
import { createInterface } from 'node:readline'
import type { CommandContext } from './command.ts'

/** Scripts have no terminal, or redirect the output, and must not wait for an answer. Nor does `-auto-approve` wait. */
export async function confirm(
  { flags, stdin, stdout, signal }: Pick<CommandContext, 'flags' | 'stdin' | 'stdout' | 'signal'>,
  question: string,
): Promise<boolean> {
  const isTerminal = [stdin, stdout].every((stream) => 'isTTY' in stream && stream.isTTY === true)
  if (flags.bool('auto-approve') || !isTerminal) return true
  stdout.write(`${question} [y/N] `)
  const lines = createInterface({ input: stdin, signal })
  try {
    for await (const line of lines) return /^y(?:es)?$/i.test(line.trim())
    return false
  } finally {
    lines.close()
  }
}
