/**
 * Tests what the preview concludes from quotas and dry runs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { InjectionSettings, inject, NO_SERVERS } from '#kubernetes'
import { dryRunPod } from '../admission/pod-dry-run.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { checkPodAdmission } from './admission-findings.ts'
import { checkQuotaRoom } from './quota-findings.ts'

const metadata = { name: 'web', namespace: 'shop' }
const POD = { metadata, spec: { containers: [{ name: 'web', resources: { limits: { cpu: '200m' } } }] }, status: {} }
const CONTEXT = {
  settings: InjectionSettings.of({ allowNamespaces: ['*'], byDefault: true }),
  servers: () => NO_SERVERS,
  labelsOf: () => ({}),
}
const answering = (answer: (input: string) => object) =>
  ({
    signal: new AbortController().signal,
    kubectl: async (_: unknown, { input }: { input: string }) => JSON.stringify(answer(input)),
  }) as unknown as ClusterTools

test('the sidecars of all joining pods must fit what is left of a quota', () => {
  const pods = [...Array.from({ length: 10 }, () => POD), inject(POD, CONTEXT).injected, { metadata, spec: POD.spec }]
  const check = (hard: string, scopes: string[] = []) => {
    const quota = { metadata, spec: { hard: { 'limits.cpu': hard }, scopes }, status: { used: { 'limits.cpu': '2' } } }
    const resourcePolicies = { limitRanges: [], quotas: [quota] }
    const findings = checkQuotaRoom(pods, resourcePolicies, () => ({ ...CONTEXT, resourcePolicies }))
    return findings.map(({ level, text }) => `${level}: ${text}`).join()
  }
  assert.match(check('3'), /^problem: the sidecars need 2000m of limits.cpu, but 1000m is left/)
  assert.equal(check('4'), '')
  assert.equal(check('3', ['Terminating']), '')
})

test('a pod that can never fit a quota is a problem, even if the quota is full anyway', async () => {
  const levelsFor = async (injected: string) => {
    const tools = answering((input) => {
      const cpu = input.includes('inject":"true') ? injected : '200m'
      throw new Error(
        `pods "web" is forbidden: exceeded quota: q, requested: cpu=${cpu},pods=1, used: cpu=1,pods=5, limited: cpu=1,pods=5`,
      )
    })
    return (await checkPodAdmission([POD], [], () => CONTEXT, tools)).map(({ level }) => level)
  }
  assert.deepEqual(await levelsFor('1200m'), ['problem', 'warning'])
  assert.deepEqual(await levelsFor('400m'), ['warning'])
})

test("a dry run on OpenShift counts only if the pod's ServiceAccount may use the SCC", async () => {
  const verdict = async (scc: string, allowed?: boolean) => {
    const tools = answering((input) => {
      if (!input.includes('system:serviceaccount:shop:default'))
        return { ...POD, metadata: { annotations: { 'openshift.io/scc': scc } } }
      if (allowed === undefined) throw new Error('localsubjectaccessreviews is forbidden')
      return { status: { allowed } }
    })
    return (await dryRunPod(POD, tools)).is
  }
  assert.equal(await verdict('restricted-v2'), 'admitted')
  assert.equal(await verdict('privileged', true), 'admitted')
  assert.equal(await verdict('privileged', false), 'unknown')
  assert.equal(await verdict('privileged'), 'unknown')
})

test('workloads are submitted together, and singly only if one of them is not admitted', async () => {
  const pods = Array.from({ length: 30 }, (_, at) => ({ ...POD, metadata: { ...metadata, name: `web${at}` } }))
  const run = async (rejected: string) => {
    let processes = 0
    const kubectl = async (args: readonly string[], { input }: { input: string }) => {
      processes++
      if (input.includes(`"${rejected}-"`)) throw new Error('pods "web" is forbidden: by a policy')
      if (args.includes('--output=json')) return JSON.stringify(inject(POD, CONTEXT).injected)
      return 'injected \n'.repeat(input.split('\n').length)
    }
    const tools = { signal: new AbortController().signal, kubectl } as unknown as ClusterTools
    const findings = await checkPodAdmission(pods, [], () => CONTEXT, tools)
    return [processes, ...findings.map(({ what }) => what.toLowerCase())]
  }
  assert.deepEqual(await run('none'), [2])
  assert.deepEqual(await run('web27'), [8, 'pod shop/web27'])
})
