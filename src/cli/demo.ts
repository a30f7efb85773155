/**
 * `hanse demo` (`npm start`): runs the federation of `hanse up` with traffic to look at.
 */
import type { Command } from './command.ts'

export const command: Command = {
  name: 'demo',
  help: `Starts two federated datacenters on this host, shows a call between them and an intention that denies it, and then runs a
small shop until Ctrl-C. It keeps no data. "hanse up" takes options.`,
  flags: {},
  async run({ env, print, signal }) {
    const { runLocalFederation } = await import('#local')
    return runLocalFederation({ demoTraffic: true, check: false, env, print, signal })
  },
}
