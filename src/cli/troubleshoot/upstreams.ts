/**
 * `hanse troubleshoot upstreams`: lists the upstream services in an Envoy's configuration.
 */
import { joinLines } from '#base'
import type { Command } from '../command.ts'
import { ENVOY_ADMIN_FLAGS, queryEnvoyAdmin } from './envoy-admin.ts'

export const command: Command = {
  name: 'troubleshoot upstreams',
  help: `Lists an Envoy's upstreams, using its admin API. To check one of them, run \`hanse troubleshoot proxy\` and pass a name from the
list as -upstream-envoy-id. In transparent proxy mode, pass an IP address from the list as -upstream-ip instead.`,
  flags: ENVOY_ADMIN_FLAGS,
  async run(context) {
    const { upstreams } = await queryEnvoyAdmin(context)
    const named = upstreams.filter(({ id }) => id !== '')
    const caught = upstreams.filter(({ id }) => id === '')
    const lines = [
      `==> Upstreams (explicit upstreams only) (${named.length})`,
      ...named.map(({ id }) => id),
      '',
      `==> Upstream IPs (transparent proxy only) (${caught.length})`,
      ...caught.map(({ ips, clusters }) => `${ips.join(' ')}  ${clusters.join(' ')}`),
    ]
    context.print(joinLines(lines))
    return 0
  },
}
