/**
 * `hanse k8s redirector`: a node agent that redirects pod traffic to sidecars, for clusters in which pods lack the
 * privileges to install their own redirection rules.
 */
import { errorMessageOf, LogSink, parseLogLevel, surviveUncaughtErrors } from '#base'
import { type Command, parseFlags } from '../command.ts'
import { describePodRuleFailures, POD_RULE_FLAGS } from '../connect/pod-rules.ts'
import { redirect as installRules, command as redirectTraffic } from '../connect/redirect-traffic.ts'
import { cliError } from '../errors.ts'
import { createLogWriter } from '../log-output.ts'

export const command: Command = {
  name: 'k8s redirector',
  help: `Redirects the traffic of injected pods to their sidecars, for clusters that do not grant pods the privileges to redirect their own traffic
(\`connectInject.cni.enabled\`). The Helm chart runs this command on every node, with access to the node's processes and network namespaces.`,
  flags: {
    node: { kind: 'string', value: 'name', help: 'Name of the Kubernetes node that the redirector runs on (required)' },
    address: {
      kind: 'string',
      value: 'address',
      help: 'Address at which the node’s pods reach the redirector (required)',
    },
    port: { kind: 'number', value: 'port', help: 'Port to listen on (required)' },
    'log-level': { kind: 'string', value: 'level', help: 'trace, debug, info, warn or error' },
  },
  async run(context) {
    const { flags, stdout, signal } = context
    const [node, host, port] = [flags.string('node'), flags.string('address'), flags.number('port')]
    if (node === undefined || host === undefined || port === undefined) {
      throw cliError('ARGUMENTS', { message: 'Cannot run the redirector: -node, -address and -port are required' })
    }
    const level = parseLogLevel(flags.string('log-level') ?? 'info') ?? 'info'
    const { createInClusterClient, openPodNetworkNamespace, runRedirector } = await import('#kubernetes')
    const log = new LogSink({ level, json: false, write: createLogWriter(stdout) }).logger('redirector')
    surviveUncaughtErrors((what, thrown) => log.error(what, { error: errorMessageOf(thrown) }), { holdsData: false })
    const redirect = async (namespace: string, words: readonly string[]) => {
      const parsed = parseFlags(
        [`-netns=${namespace}`, ...words],
        { ...redirectTraffic.flags, ...POD_RULE_FLAGS },
        redirectTraffic,
      )
      const results = await installRules({ ...context, ...parsed, print: () => {} })
      for (const line of describePodRuleFailures(results)) context.warn(line)
      return results
    }
    const api = createInClusterClient()
    await runRedirector({ host, port }, { api, node, networkOf: openPodNetworkNamespace, redirect, log }, signal)
    api.close()
    return 0
  },
}
