/**
 * The check `mesh names`. The DNS configuration decides only how long to wait and what to advise: a pod resolves the name.
 */
import { kubernetesError } from '#kubernetes'
import {
  clusterDnsObstacle,
  describeDnsPods,
  diagnoseDnsForwarding,
  readDnsForwardingTarget,
} from '../dns/cluster-dns.ts'
import { checkTransparency } from '../status/transparency-checks.ts'
import { runCallChecks } from './call-checks.ts'
import { meshNameCheck } from './checks.ts'
import { type Advice, record, type StartedCluster, skipped, type TestRun } from './test-run.ts'

/** CoreDNS reloads a new configuration within 45 seconds, some of which have passed while the pods started. */
const RELOAD_MS = 45_000
const REDIRECT = {
  hint: 'set dns.enableRedirection=true',
  values: { 'dns.enableRedirection': 'true' },
}

export async function checkMeshNames(here: StartedCluster, run: TestRun): Promise<unknown> {
  const { settings, tools, client } = here
  const check = (advice: Advice, retryMs = run.retryMs) =>
    runCallChecks([meshNameCheck(here, run, advice, retryMs)], here, run)
  const target = await readDnsForwardingTarget(settings, tools).catch((error: unknown) => {
    if (!kubernetesError.is(error, 'DNS_OFF')) throw error
  })
  if (!target)
    return record(run, [here], 'mesh names', skipped('the release has no DNS Service', 'set dns.enabled=true'))
  if (settings.injection.dnsRedirection.byDefault) {
    const [ofKernel] = checkTransparency([client], () => [], settings.injection)
    const cause = `the pod cannot reach the Service ${settings.name}-dns${ofKernel ? `, or ${ofKernel.text}` : ''}`
    return check({ cause, hint: `allow UDP port 8600 from all pods to ${describeDnsPods(settings)}` })
  }
  const gap = await diagnoseDnsForwarding(target, tools).catch(() => ({
    text: 'the configuration of cluster DNS cannot be read',
  }))
  if (!gap) {
    const cause = `cluster DNS is configured for mesh names, but ignores that configuration or cannot reach ${describeDnsPods(settings)}`
    return check({ cause, ...REDIRECT }, Math.max(run.retryMs, RELOAD_MS))
  }
  const obstacle = await clusterDnsObstacle(tools, settings.domain)
  return check({
    ...REDIRECT,
    cause: obstacle ?? gap.text,
    ...(!obstacle && { hint: `run "hanse k8s dns", or ${REDIRECT.hint}` }),
  })
}
