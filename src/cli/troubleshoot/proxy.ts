/**
 * `hanse troubleshoot proxy`: checks that an Envoy has the configuration needed to call an upstream.
 */
import { joinLines, systemClock } from '#base'
import type { Command, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { ENVOY_ADMIN_FLAGS, type EnvoyAdminState, queryEnvoyAdmin } from './envoy-admin.ts'

interface Finding {
  readonly isGood: boolean
  /** Set if only a lifetime counter shows the problem. It is reported, but does not fail the command. */
  readonly mayBeOver?: boolean
  readonly text: string
  readonly remedy?: string
}

const TROUBLESHOOT_CALL_HINT = 'run hanse troubleshoot call SOURCE DESTINATION to find the cause'

function findings(
  facts: EnvoyAdminState,
  { id, ip }: { readonly id: string; readonly ip: string },
): readonly Finding[] {
  const nowMs = systemClock.wallMs()
  const ended = facts.certificateExpiries.filter((end) => Date.parse(end) < nowMs)
  const upstream = facts.upstreams.find((each) => (id === '' ? each.ips.includes(ip) : each.id === id))
  const own: Finding[] = [
    {
      isGood: ended.length === 0,
      text: ended.length === 0 ? 'Certificates are valid' : `Certificate expired at ${ended[0]}`,
      remedy: 'check that Envoy can reach its xDS server',
    },
    {
      isGood: facts.refused === 0,
      mayBeOver: !facts.hasRejectedListener,
      text: `Envoy has ${facts.refused} rejected configurations`,
      remedy: 'run hanse connect status to see which xDS updates Envoy rejected, and why',
    },
    {
      isGood: facts.failedConnections === 0,
      mayBeOver: !upstream?.clusters.some((cluster) => facts.failing.has(cluster)),
      text: `Envoy has detected ${facts.failedConnections} connection failure(s)`,
      remedy: 'some connections to upstream instances, or to the gateways in front of them, have failed',
    },
  ]
  const name = `upstream "${id || ip}"`
  if (!upstream)
    return [...own, { isGood: false, text: `No listener for ${name} found`, remedy: TROUBLESHOOT_CALL_HINT }]
  const clusters = upstream.clusters.flatMap((cluster): readonly Finding[] => {
    const healthy = facts.healthy.get(cluster)
    if (healthy === undefined) {
      return [{ isGood: false, text: `No cluster "${cluster}" for ${name} found`, remedy: TROUBLESHOOT_CALL_HINT }]
    }
    // Skip the endpoint check for passthrough and pod clusters. They connect to the original destination address, so
    // they have no endpoint list.
    if (/^(?:passthrough|pods_[^~]+)~/.test(cluster))
      return [{ isGood: true, text: `Cluster "${cluster}" for ${name} found` }]
    const found = healthy === 0 ? 'No healthy' : 'Healthy'
    return [
      { isGood: true, text: `Cluster "${cluster}" for ${name} found` },
      {
        isGood: healthy > 0,
        text: `${found} endpoints for cluster "${cluster}" for ${name} found`,
        remedy: TROUBLESHOOT_CALL_HINT,
      },
    ]
  })
  return [...own, { isGood: true, text: `Listener for ${name} found` }, ...clusters]
}

/** Returns the upstream ID or IP address from the flags. @throws ARGUMENTS unless exactly one is given */
function upstreamIn(flags: Flags): { readonly id: string; readonly ip: string } {
  const [id = '', ip = ''] = [flags.string('upstream-envoy-id'), flags.string('upstream-ip')]
  if ((id === '') === (ip === '')) {
    const message =
      'Specify exactly one of -upstream-envoy-id or -upstream-ip; run hanse troubleshoot upstreams to list the values'
    throw cliError('ARGUMENTS', { message })
  }
  return { id, ip }
}

export const command: Command = {
  name: 'troubleshoot proxy',
  help: 'Queries an Envoy to check that it has the listener, the clusters and healthy endpoints for an upstream service. Uses Envoy’s admin API.',
  exits: { 1: 'a check failed' },
  flags: {
    ...ENVOY_ADMIN_FLAGS,
    'upstream-envoy-id': { kind: 'string', value: 'id', help: 'Name of an explicit upstream' },
    'upstream-ip': { kind: 'string', value: 'address', help: 'IP address of the upstream, in transparent proxy mode' },
  },
  async run(context) {
    const upstream = upstreamIn(context.flags)
    const found = findings(await queryEnvoyAdmin(context), upstream)
    const lines = found.flatMap(({ isGood, mayBeOver, text, remedy }) =>
      isGood
        ? [`✓ ${text}`]
        : [`! ${text}${mayBeOver ? ' since it started' : ''}`, ...(remedy === undefined ? [] : [`  -> ${remedy}`])],
    )
    context.print(joinLines(['==> Validation', ...lines]))
    return found.every(({ isGood, mayBeOver }) => isGood || mayBeOver) ? 0 : 1
  },
}
