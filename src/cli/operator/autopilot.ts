/**
 * `hanse operator autopilot …`: shows server health and configures the automatic cleanup of dead servers.
 */
import { formatDuration, joinLines } from '#base'
import { AutopilotState } from '#client'
import { AutopilotConfig } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'

const CONFIGURATION = { path: '/v1/operator/autopilot/configuration', kind: AutopilotConfig } as const
const STATE = { path: '/v1/operator/autopilot/state', kind: AutopilotState } as const

/** Formats the autopilot configuration as Consul's CLI does. */
export function formatAutopilotConfig(config: AutopilotConfig): string {
  return [
    `CleanupDeadServers = ${config.CleanupDeadServers}`,
    `LastContactThreshold = ${formatDuration(config.LastContactThreshold)}`,
    `MaxTrailingLogs = ${config.MaxTrailingLogs}`,
    `MinQuorum = ${config.MinQuorum}`,
    `ServerStabilizationTime = ${formatDuration(config.ServerStabilizationTime)}`,
    `RedundancyZoneTag = ${JSON.stringify(config.RedundancyZoneTag)}`,
    `DisableUpgradeMigration = ${config.DisableUpgradeMigration}`,
    `UpgradeVersionTag = ${JSON.stringify(config.UpgradeVersionTag)}`,
  ].join('\n')
}

const read = (agent: AgentApi) => agent.get('Error querying Autopilot configuration', CONFIGURATION)

export const getConfig: Command = {
  name: 'operator autopilot get-config',
  help: 'Shows the autopilot configuration.',
  flags: API_FLAGS,
  run: (context) =>
    withAgentApi(context, async (agent) => {
      context.print(formatAutopilotConfig(await read(agent)))
      return 0
    }),
}

/** Returns the fields that the flags set. @throws FLAG_VALUE */
function changed(flags: Flags): Partial<Record<string, unknown>> {
  const cleanup = flags.string('cleanup-dead-servers')
  if (cleanup !== undefined && !/^(true|false)$/.test(cleanup)) {
    throw cliError('FLAG_VALUE', { flag: 'cleanup-dead-servers', value: cleanup, wanted: 'true or false' })
  }
  const given = {
    CleanupDeadServers: cleanup === undefined ? undefined : cleanup === 'true',
    LastContactThreshold: flags.string('last-contact-threshold'),
    MaxTrailingLogs: flags.number('max-trailing-logs'),
    MinQuorum: flags.number('min-quorum'),
    ServerStabilizationTime: flags.string('server-stabilization-time'),
  }
  return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined))
}

export const setConfig: Command = {
  name: 'operator autopilot set-config',
  help: 'Updates the autopilot configuration. Settings that you omit keep their current values.',
  flags: {
    ...API_FLAGS,
    'cleanup-dead-servers': { kind: 'string', value: 'true|false', help: 'Remove dead servers automatically' },
    'last-contact-threshold': {
      kind: 'string',
      value: 'duration',
      help: 'Stored for compatibility with Consul’s tools; has no effect',
    },
    'max-trailing-logs': {
      kind: 'number',
      value: 'n',
      help: 'Stored for compatibility with Consul’s tools; has no effect',
    },
    'min-quorum': {
      kind: 'number',
      value: 'n',
      help: 'Minimum number of live servers that must remain when dead servers are removed',
    },
    'server-stabilization-time': {
      kind: 'string',
      value: 'duration',
      help: 'How long a server’s status (alive or failed) must be stable before autopilot acts on that status',
    },
    cas: { kind: 'bool', help: 'Check-and-set: fail if the configuration was changed concurrently' },
  },
  run: (context) => withAgentApi(context, (agent) => change(agent, context)),
}

async function change(agent: AgentApi, { flags, print, warn }: CommandContext): Promise<number> {
  const before = await read(agent)
  const body = { ...Object(AutopilotConfig.toJson(before)), ...changed(flags) }
  const query = flags.bool('cas') ? { cas: before.ModifyIndex } : {}
  const doing = 'Error setting Autopilot configuration'
  const { body: answer } = await agent.send(doing, 'PUT', CONFIGURATION.path, { query, body })
  if (flags.bool('cas') && answer.toString().trim() !== 'true') {
    warn('Configuration could not be atomically updated, please try again')
    return 1
  }
  print('Configuration updated!')
  return 0
}

/** Formats the state as Consul's CLI does. `-format json` shows all fields. */
export function formatAutopilotState(state: AutopilotState): string {
  const servers = Object.values(state.Servers).sort((a, b) => (a.ID < b.ID ? -1 : 1))
  const lines = [
    `Healthy:                      ${state.Healthy}`,
    `Failure Tolerance:            ${state.FailureTolerance}`,
    `Optimistic Failure Tolerance: ${state.OptimisticFailureTolerance}`,
    `Leader:                       ${state.Leader}`,
    'Voters:',
    ...state.Voters.map((id) => `   ${id}`),
    'Servers:',
  ]
  for (const server of servers) {
    lines.push(
      `   ${server.ID}`,
      `      Name:            ${server.Name}`,
      `      Address:         ${server.Address}`,
      `      Version:         ${server.Version}`,
      `      Status:          ${server.Status}`,
      `      Node Type:       ${server.NodeType}`,
      `      Node Status:     ${server.NodeStatus}`,
      `      Healthy:         ${server.Healthy}`,
      `      Last Contact:    ${server.Healthy || server.LastTerm > 0 ? server.LastContact : 'unknown'}`,
      `      Last Term:       ${server.LastTerm}`,
      `      Last Index:      ${server.LastIndex}`,
      '      Meta',
      ...Object.entries(server.Meta)
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([key, value]) => `         ${JSON.stringify(key)}: ${JSON.stringify(value)}`),
    )
  }
  return `${joinLines(lines)}\n`
}

export const state: Command = {
  name: 'operator autopilot state',
  help: 'Shows the health of each server. A server is healthy if it is alive in gossip and responds to requests.',
  flags: {
    ...API_FLAGS,
    format: { kind: 'string', value: 'pretty|json', help: 'Output format (default: pretty)' },
  },
  run(context) {
    const format = context.flags.string('format') ?? 'pretty'
    if (format !== 'pretty' && format !== 'json') {
      throw cliError('FLAG_VALUE', { flag: 'format', value: format, wanted: 'pretty or json' })
    }
    return withAgentApi(context, async (agent) => {
      const doing = 'Error retrieving autopilot state'
      if (format === 'json') {
        const { body } = await agent.send(doing, 'GET', STATE.path, { query: { pretty: true } })
        context.print(body.toString().trimEnd())
      } else context.print(formatAutopilotState(await agent.get(doing, STATE)))
      return 0
    })
  },
}
