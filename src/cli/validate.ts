/**
 * `hanse validate`: loads the configuration as `hanse agent` would, and reports its errors.
 */
import { existsSync } from 'node:fs'
import type { LoadedConfig } from '#agent'
import { errorMessageOf, HanseError, systemClock } from '#base'
import type { TlsIdentity } from '#net'
import { withAgentApi } from './agent-api.ts'
import { LOCAL_AGENT_FLAGS } from './api-flags.ts'
import { type Command, checkArgumentCount, type FlagSpecs, parseFlags } from './command.ts'
import { cliError } from './errors.ts'
import { ignoredGossipKeyWarning } from './gossip-key.ts'
import { checkUpgrade } from './upgrade-check.ts'

const SERVICES_ONLY_HINT =
  'These files contain only services and checks: register them with `hanse services register`, or validate the whole configuration directory'

/** The flags that are not passed on to the agent's loader. */
const OWN_FLAGS: FlagSpecs = {
  quiet: { kind: 'bool', help: 'Print nothing if the configuration is valid' },
  'compare-agent': { kind: 'bool', help: 'Run the network checks once, and compare them with the running agent’s' },
  'envoy-admin': {
    kind: 'list',
    value: 'address',
    help: 'With -compare-agent: the admin address of an Envoy whose version to check. Can be repeated',
  },
  ...LOCAL_AGENT_FLAGS,
}

export const command: Command = {
  name: 'validate',
  usage: '[flags of hanse agent] FILE or DIRECTORY...',
  help: `Loads the configuration and its certificates as \`hanse agent\` would, and reports any errors. Nothing is started. If you start the
agent with flags, such as -server, pass them here too. If validation succeeds, an agent can start on this host, provided that the
configured ports are free and the configured directories are writable. An expired certificate or CA is an error, and one that expires
soon is a warning.

It also refuses what an agent would: a new server without any protection, and settings that omit a switch that was on at the last start.
Before a server's upgrade, it lists the changes that can deny calls. Run it as the agent's user, because it reads the data directory.

Before you replace a Consul client agent, run this command with -compare-agent as the agent's user. It probes the network checks in the
configuration and the data directory, and compares the results with those of the agent at -http-addr. It runs no script and writes no file.`,
  args: [1, Number.POSITIVE_INFINITY],
  flags: {
    'config-format': {
      kind: 'string',
      value: 'hcl or json',
      help: 'Format of files without a .hcl or .json extension',
    },
    ...OWN_FLAGS,
  },
  exits: { 2: '-compare-agent found no problem, but could not observe everything' },
  rawArgs: true,
  async run(context) {
    const { print, warn, signal } = context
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
    const { own, others } = splitOwnFlags(context.args)
    const { flags, rest: paths } = splitFlagsAndPositionals(others, existsSync)
    if (flags.length === 0) checkArgumentCount(command, paths)
    // Warnings are printed before any error, so that one run shows everything that needs attention.
    const warnings: string[] = []
    let loaded: { readonly config: LoadedConfig['config']; readonly identity: TlsIdentity | undefined }
    try {
      const { config } = loadConfig({ paths, args: flags, warnings })
      for (const warning of warnings.splice(0)) warn(warning)
      if (config.cloudJoin.hasOnlyUnusable && !config.bootstrap)
        throw new Error('all join addresses are ignored, so a new agent cannot find its datacenter')
      const identities = readNamedFiles(config, systemClock)
      for (const warning of findConfiguredCertificateProblems(config, identities, systemClock)) warn(warning)
      const ofConsul = rejectConsulDataDirectory(config)
      if (ofConsul !== undefined) warn(ofConsul)
      for (const warning of await checkProtection(config)) warn(warning)
      await checkPrograms(config, signal)
      const { dataDir, encrypt, disableKeyringFile } = config
      const unused = disableKeyringFile ? undefined : await ignoredGossipKeyWarning(dataDir, encrypt)
      if (unused !== undefined) warn(unused)
      loaded = { config, identity: identities.server }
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
    if (!own.bool('quiet')) print('Configuration is valid!')
    if (!own.bool('compare-agent')) return 0
    const { compareAgent } = await import('./takeover/compare-agent.ts')
    const comparing = { ...context, flags: own }
    return withAgentApi(comparing, (agent) => compareAgent(comparing, agent, loaded.config, loaded.identity))
  },
}

/** @returns warnings. @throws UNPROTECTED_DATACENTER, SWITCH_OMITTED */
async function checkProtection(config: LoadedConfig['config']): Promise<readonly string[]> {
  const { checkUnprotectedServer, recordedSwitches, rejectOmittedSwitches } = await import('#agent')
  const refusal = checkUnprotectedServer(config)
  if (refusal) return [`This server can only join a running datacenter. ${refusal.message}. Remedy: ${refusal.hint}`]
  let wereOn: readonly string[] | undefined
  try {
    wereOn = recordedSwitches(config)
  } catch (error) {
    return [`The switches were not compared with those of the last start: ${errorMessageOf(error)}`]
  }
  if (wereOn) rejectOmittedSwitches(config, wereOn)
  return checkUpgrade(config)
}

/** @throws FLAG_VALUE */
function splitOwnFlags(args: readonly string[]) {
  const [words, mine, others]: [string[], string[], string[]] = [[...args], [], []]
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const name = /^--?([^=]+)/.exec(word)?.[1] ?? ''
    if (!Object.hasOwn(OWN_FLAGS, name)) others.push(word)
    else if (OWN_FLAGS[name]?.kind === 'bool' || word.includes('=')) mine.push(word)
    else mine.push(word, ...words.splice(0, 1))
  }
  const own = parseFlags(mine, OWN_FLAGS).flags
  if (own.has('envoy-admin') && !own.bool('compare-agent'))
    throw cliError('FLAG_VALUE', { flag: 'compare-agent', value: 'false', wanted: 'true with -envoy-admin' })
  return { own, others }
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
