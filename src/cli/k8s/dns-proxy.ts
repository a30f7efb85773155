/**
 * `hanse k8s dns-proxy`: serves mesh names in a cluster whose servers run elsewhere.
 */
import {
  errorMessageOf,
  LogSink,
  Metrics,
  parseLogLevel,
  surviveUncaughtErrors,
  systemClock,
  systemRandom,
  withoutBrackets,
} from '#base'
import { ACL_TOKEN_SELF_RESOURCE, AutoLoginHttpClient } from '#client'
import { createLongRunningApiClient, httpClientOptionsFromFlags, LOCAL_AGENT_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { createLogWriter } from '../log-output.ts'

const REQUEST_TIMEOUT_MS = 5_000

export const command: Command = {
  name: 'k8s dns-proxy',
  help: `Forwards DNS queries to the gRPC port of the servers that the host in -http-addr resolves to. With \`externalServers\`, the Helm chart runs
this command behind the DNS Service. It logs in as the CONSUL_LOGIN_* variables specify.`,
  flags: {
    ...LOCAL_AGENT_FLAGS,
    address: { kind: 'string', value: 'address', help: 'Address to listen on (default: all)' },
    port: { kind: 'number', value: 'port', help: 'UDP and TCP port to listen on (default: 8600)' },
    'grpc-port': { kind: 'number', value: 'port', help: 'gRPC port of the servers (default: 8502)' },
    'log-level': { kind: 'string', value: 'level', help: 'trace, debug, info, warn or error' },
    'log-json': { kind: 'bool', help: 'Log in JSON' },
  },
  async run(context) {
    const { flags, stdout, signal } = context
    const level = parseLogLevel(flags.string('log-level') ?? 'info') ?? 'info'
    const log = new LogSink({ level, json: flags.bool('log-json'), write: createLogWriter(stdout) }).logger('dns-proxy')
    surviveUncaughtErrors((what, thrown) => log.error(what, { error: errorMessageOf(thrown) }), { holdsData: false })
    let client = createLongRunningApiClient(context)
    const { hostname, protocol } = new URL(client.address)
    const tls = () => (protocol === 'https:' ? (httpClientOptionsFromFlags(context).tls ?? {}) : undefined)
    let caPem = tls()?.caPem
    const token = async () => {
      if (tls()?.caPem !== caPem) {
        client.close()
        ;[caPem, client] = [tls()?.caPem, createLongRunningApiClient(context)]
      }
      if (!(client instanceof AutoLoginHttpClient)) return httpClientOptionsFromFlags(context).token ?? ''
      return (await client.get(ACL_TOKEN_SELF_RESOURCE, { timeoutMs: REQUEST_TIMEOUT_MS, signal })).SecretID
    }
    const listen = { host: flags.string('address') ?? '::', port: flags.number('port') ?? 8600 }
    const servers = { host: withoutBrackets(hostname), port: flags.number('grpc-port') ?? 8502 }
    const { runDnsProxy } = await (await import('#agent')).loadDnsProxy()
    const dependencies = { clock: systemClock, random: systemRandom, log, metrics: new Metrics() }
    await runDnsProxy({ listen, servers, tls, token }, dependencies, signal)
    if (client instanceof AutoLoginHttpClient) await client.logout(REQUEST_TIMEOUT_MS)
    client.close()
    return 0
  },
}
