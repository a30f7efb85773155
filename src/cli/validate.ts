/**
 * `hanse validate`: reads configuration as `hanse agent` would, and says what is wrong with it.
 */
import { existsSync } from 'node:fs'
import { HanseError, messageOf, systemClock } from '#base'
import { type Command, checkArgs, parseFlags } from './command.ts'
import { cliError } from './errors.ts'
import { unusedKeyWarning } from './gossip-key.ts'

const SERVICES_ONLY =
  'These files only have services and checks: register them with `hanse services register`, or validate them with the rest of the configuration, as its whole directory'

export const command: Command = {
  name: 'validate',
  usage: '[flags of hanse agent] FILE or DIRECTORY...',
  help: `Reads configuration as \`hanse agent\` would, with the certificates that it names, and says what is wrong with it. Nothing
is started. Give it the flags that the agent is started with, such as -server, where they complete the files. What it accepts
an agent starts with on this machine, if its ports are free and its directories writable.`,
  args: [1, Number.POSITIVE_INFINITY],
  flags: {
    'config-format': { kind: 'string', value: 'hcl or json', help: 'Format of files whose names do not tell' },
    quiet: { kind: 'bool', help: 'Say nothing when it is valid' },
  },
  rawArgs: true,
  async run({ args: words, print, warn, signal }) {
    // The reader that the agent itself has, so that both take the same; loaded only where it is needed.
    const { checkNotConsulData, checkPrograms, holdDefinitionsOnly, loadConfig, readNamedFiles, separateFlags } =
      await import('#agent')
    const isOwn = (word: string) => /^--?quiet(=|$)/.test(word)
    const own = parseFlags(words.filter(isOwn), command.flags)
    const { flags, rest: paths } = separateFlags(
      words.filter((word) => !isOwn(word)),
      existsSync,
    )
    if (flags.length === 0) checkArgs(command, paths)
    try {
      const { config, warnings } = loadConfig({ paths, args: flags })
      readNamedFiles(config, systemClock)
      const ofConsul = checkNotConsulData(config)
      await checkPrograms(config, signal)
      const { dataDir, encrypt, disableKeyringFile } = config
      const unused = disableKeyringFile ? undefined : await unusedKeyWarning(dataDir, encrypt)
      for (const warning of [...warnings, ofConsul, unused]) if (warning !== undefined) warn(warning)
    } catch (error) {
      const isPart = flags.length === 0 && isReadable(() => holdDefinitionsOnly(paths))
      const hint = isPart ? SERVICES_ONLY : error instanceof HanseError ? (error.hint ?? '') : ''
      throw cliError('REQUEST_FAILED', { doing: 'Config validation failed', reason: messageOf(error), hint }, error)
    }
    if (!own.flags.bool('quiet')) print('Configuration is valid!')
    return 0
  },
}

/** What cannot be read has said so already. */
function isReadable(test: () => boolean): boolean {
  try {
    return test()
  } catch {
    return false
  }
}
