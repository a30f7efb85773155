/**
 * Asks the operator to confirm a change.
 */
import { createInterface } from 'node:readline'
import type { CommandContext } from './command.ts'

/** Whether confirm() would prompt. */
export const willPrompt = ({ flags, stdin, stdout }: Pick<CommandContext, 'flags' | 'stdin' | 'stdout'>): boolean =>
  !flags.bool('auto-approve') && [stdin, stdout].every((stream) => 'isTTY' in stream && stream.isTTY === true)

/**
 * Prompts for yes or no, and returns whether the operator confirmed. Returns true without prompting if `-auto-approve`
 * is set, or if standard input or output is not a terminal, so that scripts never block.
 */
export async function confirm(
  { flags, stdin, stdout, signal }: Pick<CommandContext, 'flags' | 'stdin' | 'stdout' | 'signal'>,
  question: string,
): Promise<boolean> {
  if (!willPrompt({ flags, stdin, stdout })) return true
  stdout.write(`${question} [y/N] `)
  const lines = createInterface({ input: stdin, signal })
  try {
    for await (const line of lines) return /^y(?:es)?$/i.test(line.trim())
    return false
  } finally {
    lines.close()
  }
}
