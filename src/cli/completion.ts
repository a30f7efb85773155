/**
 * `hanse completion`: prints a shell completion script for commands and flags.
 */
import type { Command } from './command.ts'
import { completionScript, type Shell } from './completion-script.ts'
import { cliError } from './errors.ts'

const SHELLS: readonly Shell[] = ['bash', 'zsh', 'fish']

export const command: Command = {
  name: 'completion',
  usage: 'bash|zsh|fish',
  help: `Prints a shell completion script for hanse commands and flags. To install it:

  bash: source <(hanse completion bash)                                    in ~/.bashrc
  zsh:  source <(hanse completion zsh)                                     in ~/.zshrc, after compinit
  fish: hanse completion fish > ~/.config/fish/completions/hanse.fish`,
  args: [1, 1],
  flags: {},
  async run({ args, commands, stdout }) {
    const shell = SHELLS.find((each) => each === args[0])
    if (!shell)
      throw cliError('ARGUMENTS', { message: `Unsupported shell "${args[0]}": must be one of ${SHELLS.join(', ')}` })
    stdout.write(completionScript(shell, await commands()))
    return 0
  },
}
