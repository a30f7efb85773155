/**
 * `hanse demo` (`npm start`): runs the federation of `hanse up` with the newest defaults, and with traffic to look at.
 */
import { NEWEST_DEFAULTS } from '#base'
import type { Command } from './command.ts'

export const command: Command = {
  name: 'demo',
  help: `Starts two federated datacenters on this host, shows a call between them and an intention that denies it, and then runs a
small shop until Ctrl-C. It keeps no data, and always follows the newest generation of defaults. "hanse up" takes options.`,
  flags: {},
  async run({ env, print, warn, signal }) {
    const { runLocalFederation } = await import('#local')
    return runLocalFederation({ defaults: NEWEST_DEFAULTS, demoTraffic: true, check: false, env, print, warn, signal })
  },
}
