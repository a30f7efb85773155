/**
 * `hanse validate`: loads the configuration as `hanse agent` would, and reports its errors.
 */
import { existsSync } from 'node:fs'
import { errorMessageOf, HanseError, systemClock } from '#base'
import { type Command, checkArgumentCount, parseFlags } from './command.ts'
import { cliError } from './errors.ts'
import { ignoredGossipKeyWarning } from './gossip-key.ts'

const SERVICES_ONLY_HINT =
  'These files contain only services and checks: register them with `hanse services register`, or validate the whole configuration directory'

export const command: Command = {
  name: 'validate',
  usage: '[flags of hanse agent] FILE or DIRECTORY...',
  help: `Loads the configuration and its certificates as \`hanse agent\` would, and reports any errors. Nothing is started. If you start the
agent with flags, such as -server, pass them here too. If validation succeeds, an agent can start on this host, provided that the
configured ports are free and the configured directories are writable. An expired certificate or CA is an error, and one that expires
soon is a warning.`,
  args: [1, Number.POSITIVE_INFINITY],
  flags: {
    'config-format': {
      kind: 'string',
      value: 'hcl or json',
      help: 'Format of files without a .hcl or .json extension',
    },
    quiet: { kind: 'bool', help: 'Print nothing if the configuration is valid' },
  },
  rawArgs: true,
  async run({ args: words, print, warn, signal }) {
    // Use the agent's loader, so that this command accepts the same files as the agent. The loader is imported only
    // when needed.
    const {
      rejectConsulDataDirectory,
      checkRequiredBinaries: checkPrograms,
      hasOnlyServicesAndChecks: holdDefinitionsOnly,
      findConfiguredCertificateProblems,
      loadConfig,
      readConfiguredFiles: readNamedFiles,
      splitFlagsAndPositionals,
    } = await import('#agent')
    const isOwn = (word: string) => /^--?quiet(=|$)/.test(word)
    const own = parseFlags(words.filter(isOwn), command.flags)
    const { flags, rest: paths } = splitFlagsAndPositionals(
      words.filter((word) => !isOwn(word)),
      existsSync,
    )
    if (flags.length === 0) checkArgumentCount(command, paths)
    // Warnings are printed before any error, so that one run shows everything that needs attention.
    const warnings: string[] = []
    try {
      const { config } = loadConfig({ paths, args: flags, warnings })
      for (const warning of warnings.splice(0)) warn(warning)
      const identities = readNamedFiles(config, systemClock)
      for (const warning of findConfiguredCertificateProblems(config, identities, systemClock)) warn(warning)
      const ofConsul = rejectConsulDataDirectory(config)
      if (ofConsul !== undefined) warn(ofConsul)
      await checkPrograms(config, signal)
      const { dataDir, encrypt, disableKeyringFile } = config
      const unused = disableKeyringFile ? undefined : await ignoredGossipKeyWarning(dataDir, encrypt)
      if (unused !== undefined) warn(unused)
    } catch (error) {
      for (const warning of warnings) warn(warning)
      const isPart = flags.length === 0 && isReadable(() => holdDefinitionsOnly(paths))
      const hint = isPart ? SERVICES_ONLY_HINT : error instanceof HanseError ? (error.hint ?? '') : ''
      throw cliError(
        'REQUEST_FAILED',
        { doing: 'Config validation failed', reason: errorMessageOf(error), hint },
        error,
      )
    }
    if (!own.flags.bool('quiet')) print('Configuration is valid!')
    return 0
  },
}

/**
 * Runs a predicate that reads files, and returns false if the predicate throws. The read error is reported separately.
 */
function isReadable(test: () => boolean): boolean {
  try {
    return test()
  } catch {
    return false
  }
}
