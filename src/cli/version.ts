/**
 * `hanse version`: prints the compatible Consul version, the Hanse version and the protocol versions.
 */
import { BUILD_DATE, CONSUL_VERSION, HANSE_VERSION, PROTOCOL_VERSION } from '#base'
import { encodeGoJson } from '#codec'
import type { Command } from './command.ts'

const JSON_INDENT = '   '

export const command: Command = {
  name: 'version',
  help: 'Shows the Consul version whose interfaces Hanse implements, the Hanse version, and the supported protocol versions.',
  flags: { format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' } },
  async run({ flags, print }) {
    const { current, min, max } = PROTOCOL_VERSION
    if (flags.choice('format', ['pretty', 'json']) === 'json') {
      const RPC = { Default: current, Min: min, Max: max }
      const json = { Version: CONSUL_VERSION, Revision: '', Prerelease: '', BuildDate: BUILD_DATE, RPC }
      print(encodeGoJson({ ...json, Hanse: HANSE_VERSION }, { indent: JSON_INDENT }))
      return 0
    }
    print(`Consul v${CONSUL_VERSION}`)
    print(`Hanse v${HANSE_VERSION}`)
    print(`Build Date ${BUILD_DATE}`)
    print(
      `Protocol ${current} spoken by default, understands ${min} to ${max} (agent will automatically use protocol >${current} when speaking to compatible agents)\n`,
    )
    return 0
  },
}
