/**
 * `hanse troubleshoot probe`: makes one call through the local sidecar, and prints its steps as JSON.
 */
import { CallProbe } from '#client'
import { encodeGoJson } from '#codec'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { checkProbePath, probeCall } from './live/probe-call.ts'
import { envoyWitness } from './live/witness.ts'

/** @throws FLAG_VALUE */
function targetOf(value: string) {
  const [, Service, Datacenter] = /^(.+)@([^@]+)$/.exec(value) ?? []
  if (Service && Datacenter) return { Service, Datacenter }
  throw cliError('FLAG_VALUE', { flag: 'target', value, wanted: 'service@datacenter' })
}

export const command: Command = {
  name: 'troubleshoot probe',
  usage: 'ADDRESS',
  help: `Calls ADDRESS (host:port, or the path of a Unix socket) through the local sidecar, and prints the result of each step as JSON: DNS,
connect, mTLS and the response. It needs no agent and no token. \`hanse k8s troubleshoot -live\` runs it in the calling pod.`,
  args: [1, 1],
  flagsAnywhere: true,
  exits: { 1: 'the call fails', 2: 'no problem was found, but some steps could not be checked' },
  flags: {
    listener: {
      kind: 'bool',
      help: 'ADDRESS is an upstream listener of the sidecar, rather than a redirected address',
    },
    http: { kind: 'bool', help: 'The sidecar parses HTTP on this port. Without -path, the command sends OPTIONS /' },
    path: { kind: 'string', value: 'path', help: 'Send a GET request for this path' },
    'envoy-admin-endpoint': {
      kind: 'string',
      value: 'address:port',
      help: 'Address of Envoy’s admin API, whose counters show the mTLS handshake. Needs -target',
    },
    target: { kind: 'list', value: 'service@datacenter', help: 'A service that may receive the call; repeatable' },
  },
  async run({ flags, args: [address = ''], print, signal }) {
    const [path, admin] = [flags.string('path'), flags.string('envoy-admin-endpoint')]
    const targets = flags.list('target').map(targetOf)
    checkProbePath(path)
    if (admin && targets.length === 0)
      throw cliError('ARGUMENTS', { message: 'The -envoy-admin-endpoint flag needs -target' })
    const witness = admin ? await envoyWitness(admin, targets, signal) : undefined
    const call = { address, isListener: flags.bool('listener'), isHttp: flags.bool('http'), path, headers: {}, witness }
    const Hops = await probeCall(call, signal)
    print(encodeGoJson(CallProbe.toJson({ Hops })))
    const has = (state: string) => Hops.some(({ State }) => State === state)
    return has('broken') ? 1 : has('unknown') ? 2 : 0
  },
}
