/**
 * `hanse validate -compare-agent`: compares the running agent's services and checks with a dry run of Hanse's, and reads
 * the versions of its Envoys. What the command cannot observe is unknown.
 */
import { type DryRunResult, type LoadedConfig, loadDryRun } from '#agent'
import { errorMessageOf, escapeControlCharacters, foldCase, redactSecrets, SECOND_MS, systemClock } from '#base'
import { HttpClient } from '#client'
import { int, map, string, struct } from '#codec'
import { resolveEnvoyFeatures } from '#mesh'
import type { TlsIdentity } from '#net'
import type { AgentApi } from '../agent-api.ts'
import { formatColumns } from '../columns.ts'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'

const ENVOY_TIMEOUT_MS = 5 * SECOND_MS

const RunningCheck = struct('Check', { Node: string, Status: string, ExposedPort: int })
type RunningCheck = ReturnType<typeof RunningCheck.of>
const CHECKS_RESOURCE = { path: '/v1/agent/checks', kind: map(RunningCheck) }
const SERVICES_RESOURCE = { path: '/v1/agent/services', kind: map(struct('Service', { Kind: string, Port: int })) }
const SERVER_INFO_RESOURCE = {
  path: '/server_info',
  kind: struct('ServerInfo', { version: string, node: struct('Node', { id: string }) }),
}

type Config = LoadedConfig['config']
type Finding = readonly [verdict: 'ok' | 'problem' | 'unknown' | 'skipped', subject: string, detail: string]

const NOT_LOADED = 'the running agent has it, but Hanse cannot load it from the configuration or the data directory'
const NOT_SHOWN = 'the running agent does not show it: the token may not read it, or the agent has not loaded it'

const failure = (reason: string, hint: string, cause?: unknown) =>
  cliError('REQUEST_FAILED', { doing: 'Error comparing with the running agent', reason, hint }, cause)

/** Prints the findings. @returns 1 for a problem, or else 2 if anything is unknown @throws REQUEST_FAILED */
export async function compareAgent(
  context: CommandContext,
  agent: AgentApi,
  config: Config,
  identity: TlsIdentity | undefined,
): Promise<number> {
  const { env, signal, print } = context
  if (config.server) throw failure("the configuration is a server's", 'for servers, use -dry-run of `hanse takeover`')
  const services = new Map(Object.entries((await agent.get('Error listing services', SERVICES_RESOURCE)) ?? {}))
  const checks = new Map(Object.entries((await agent.get('Error listing checks', CHECKS_RESOURCE)) ?? {}))
  const other = [...checks.values()].find(({ Node }) => foldCase(Node) !== foldCase(config.nodeName))
  if (other) {
    const reason = `its node is "${escapeControlCharacters(other.Node)}", but the configuration's is "${config.nodeName}"`
    throw failure(reason, "set -http-addr to this machine's agent, and pass the flags with which it runs")
  }
  const { dryRunChecks } = await loadDryRun()
  const own = await dryRunChecks(config, new Map([...services].map(([id, { Port }]) => [id, Port])), {
    clock: systemClock,
    env,
    signal,
    identity: config.agentTlsForChecks ? identity : undefined,
    warn: (message) => context.warn(escapeControlCharacters(message)),
  }).catch((error: unknown) => {
    throw failure(errorMessageOf(error), "check data_dir, and run this command as the agent's user", error)
  })

  const findings: Finding[] = []
  for (const id of services.keys()) if (!own.services.has(id)) findings.push(['problem', `service ${id}`, NOT_LOADED])
  for (const id of own.services) if (!services.has(id)) findings.push(['unknown', `service ${id}`, NOT_SHOWN])
  for (const id of [...new Set([...checks.keys(), ...own.checks.keys()])].sort())
    findings.push(compareCheck(`check ${id}`, checks.get(id), own.checks.get(id), config))
  const proxies = [...services].flatMap(([id, { Kind }]) => (Kind === '' ? [] : id))
  findings.push(...(await inspectEnvoys(context, proxies)))
  if (services.size + checks.size === 0) findings.push(['unknown', 'agent', 'it shows this token no service or check'])

  const shown = findings.filter(([verdict]) => !context.flags.bool('quiet') || ['problem', 'unknown'].includes(verdict))
  if (shown.length > 0) print(formatColumns(shown))
  const verdicts = new Set(findings.map(([verdict]) => verdict))
  if (verdicts.has('problem')) return 1
  return verdicts.has('unknown') ? 2 : 0
}

function compareCheck(
  subject: string,
  running: RunningCheck | undefined,
  own: DryRunResult | undefined,
  { agentTlsForChecks, autoEncrypt }: Config,
): Finding {
  if (own === undefined) return ['problem', subject, NOT_LOADED]
  if (running === undefined) return ['unknown', subject, NOT_SHOWN]
  if (own === 'passive') return ['skipped', subject, 'it has no probe']
  if (own === 'command') return ['unknown', subject, 'a dry run executes no command']
  if (own.status === running.Status) {
    return own.status === 'critical'
      ? ['unknown', subject, 'critical in both agents, so its result for a healthy service was not seen']
      : ['ok', subject, `${own.status} in both agents`]
  }
  const difference = `${running.Status} in the running agent, but ${own.status} in Hanse: ${redactSecrets(own.output)}`
  if (running.ExposedPort > 0) return ['unknown', subject, `probed without its sidecar; ${difference}`]
  if (own.usesTls && agentTlsForChecks && autoEncrypt.tls)
    return ['unknown', subject, `probed without the certificate from auto_encrypt; ${difference}`]
  return ['problem', subject, difference]
}

/** No agent knows the admin addresses of its Envoys, so the operator names them. */
async function inspectEnvoys({ flags, signal }: CommandContext, proxies: readonly string[]): Promise<Finding[]> {
  const unseen = new Set(proxies)
  const findings: Finding[] = []
  for (const address of flags.list('envoy-admin')) {
    const client = new HttpClient({ address })
    try {
      const info = await client.get(SERVER_INFO_RESOURCE, { signal, timeoutMs: ENVOY_TIMEOUT_MS })
      // Such as "<commit>/1.40.0/Clean/RELEASE/BoringSSL".
      const version = /\/(\d+\.\d+\.\d+)/.exec(info.version)?.[1]
      if (version === undefined) throw new Error('it reports no version')
      unseen.delete(info.node.id)
      const { unsupportedReason } = resolveEnvoyFeatures({ version })
      const subject = `proxy ${info.node.id || address}`
      findings.push(unsupportedReason ? ['problem', subject, unsupportedReason] : ['ok', subject, `Envoy ${version}`])
    } catch (error) {
      findings.push(['unknown', `proxy ${address}`, redactSecrets(errorMessageOf(error))])
    } finally {
      client.close()
    }
  }
  for (const id of unseen) findings.push(['unknown', `proxy ${id}`, 'if it is an Envoy, pass -envoy-admin ADDRESS'])
  return findings
}
