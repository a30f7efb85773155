/**
 * Helm 3 and Helm 4 beside other writers of the release's objects, on a bare API server. kubectl plays those writers.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { ClusterTools, checkClusterStatus, install, runPreflightChecks, uninstallRelease } from '#k8s-commands'
import { PREVIOUS_RELEASE } from '../releases/released.ts'
import { BareApiServers } from './bare-api-servers.ts'
import { putHelmInPath } from './newest-helm.ts'

const [release, chart] = ['consul', 'charts/hanse']
const VALUES = ['global.name=consul', `global.defaults=0.6`, 'meshGateway.enabled=true']
const AKS_TERMS = [
  { key: 'control-plane', operator: 'NotIn', values: ['true'] },
  { key: 'kubernetes.azure.com/managedby', operator: 'NotIn', values: ['aks'] },
]
const servers = new BareApiServers()
const { signal } = new AbortController()
const tools = new ClusterTools({ context: 'dc1', namespace: 'consul', signal })
const dependencies = { tools, signal, clock: systemClock, random: systemRandom, print: () => {} }

before(() => servers.start('dc1', 'privileged'))
after(() => servers.stop())

async function useHelm(major: number): Promise<void> {
  putHelmInPath(major)
  assert.match(await tools.helm(['version', '--short']), new RegExp(`^v${major}`))
}

const kubectl = (words: string, input = '') => tools.kubectl(words.split(' '), { input })
const upgrade = (...set: string[]) => tools.helm(['upgrade', release, chart, `--set=${[...VALUES, ...set]}`])
const installAsFederate = (from = chart, ...set: string[]) =>
  install({ tools, valuesFiles: [], set: [...VALUES, ...set] }, { release, chart: from }, {}, dependencies)
const uninstall = () =>
  uninstallRelease({ release, deleteData: true, print: () => {}, confirm: async () => true }, tools)
const replicasOf = async (name: string) => Number(await kubectl(`get ${name} --output=jsonpath={.spec.replicas}`))
const GATEWAY = 'deployment/consul-mesh-gateway'
const CONTROLLER = 'deployment/consul-controller'

async function preflight(...set: string[]): Promise<string> {
  const options = { release, chart, valuesFiles: [], set: [...VALUES, ...set] }
  const findings = await runPreflightChecks(options, dependencies, false)
  return findings
    .flatMap(({ level, what, text, hint }) => (what === 'upgrade' ? `${level} ${text} ${hint}` : []))
    .join('\n')
}

async function assertMatchesRelease(): Promise<void> {
  const findings = await checkClusterStatus(tools, release, 0)
  assert.equal(findings.find(({ what }) => what === 'objects of the release')?.level, 'ok', JSON.stringify(findings))
}

/** Makes the edits of the controller, and then those of AKS. */
async function editWebhooks(): Promise<void> {
  for (const manager of ['hanse', 'admissionsenforcer']) {
    const all = JSON.parse(await kubectl('get mutatingwebhookconfigurations,validatingwebhookconfigurations -o json'))
    for (const { metadata, webhooks } of all.items) {
      for (const hook of webhooks) {
        if (manager === 'hanse') {
          hook.clientConfig.caBundle = btoa('ca')
          hook.rules ??= [{ apiGroups: [''], apiVersions: ['v1'], operations: ['UPDATE'], resources: ['configmaps'] }]
        } else if (metadata.annotations['admissions.enforcer/disabled'] !== 'true')
          hook.namespaceSelector.matchExpressions = [...(hook.namespaceSelector.matchExpressions ?? []), ...AKS_TERMS]
      }
    }
    await kubectl(`replace --field-manager=${manager} --filename=-`, JSON.stringify(all))
  }
}

for (const major of [3, 4]) {
  test(`Helm ${major}`, async (context) => {
    await useHelm(major)
    await installAsFederate()
    context.after(uninstall)

    await context.test('upgrades and rolls back beside the controller and AKS', async () => {
      await editWebhooks()
      const gatewayPods = () => kubectl(`get ${GATEWAY} --output=jsonpath={.spec.template}`)
      const installed = await gatewayPods()
      const set = ['global.image=hanse:next', 'connectInject.k8sDenyNamespaces={other}']
      const findings = await runPreflightChecks(
        { release, chart, valuesFiles: [], set: [...VALUES, ...set] },
        dependencies,
        false,
      )
      assert.match(findings.find(({ what }) => what === 'gateways')?.text ?? '', /keeps its pods/)
      await upgrade(...set)
      assert.equal(await gatewayPods(), installed)
      await tools.helm(['rollback', release])
      assert.equal(await gatewayPods(), installed)
      await assertMatchesRelease()
    })

    await context.test('moves the controller into the host network of a single node, and back', async () => {
      await kubectl('apply --filename=-', JSON.stringify({ apiVersion: 'v1', kind: 'Node', metadata: { name: 'a' } }))
      await upgrade('connectInject.hostNetwork=true')
      assert.equal(await replicasOf(CONTROLLER), 1)
      await upgrade()
      assert.doesNotMatch(await kubectl(`get ${CONTROLLER} --output=json`), /hostPort|hostNetwork|WithHostNet/)
    })

    await context.test('upgrades after kubectl scale', async () => {
      await kubectl(`scale ${GATEWAY} ${CONTROLLER} --replicas=5`)
      assert.match(await preflight(), /^ok/)
      assert.equal((await upgrade()).includes('keeps its 5 replicas'), major === 4)
      assert.equal(await replicasOf(GATEWAY), major === 4 ? 5 : 2)
      await tools.helm(['rollback', release, ...(major === 4 ? ['--force-conflicts'] : [])])
    })

    await context.test('announces a remaining conflict, which federate and restore overwrite', async () => {
      await kubectl(`scale ${GATEWAY} --replicas=4`)
      const conflict = /^problem .*Deployment "consul-mesh-gateway".*\.spec\.replicas.*--force-conflicts.*\nwarning .*$/
      assert.match(await preflight('meshGateway.replicas=3'), major === 4 ? conflict : /^ok/)
      // Helm 4 must also take over from Helm 3.
      await useHelm(4)
      await installAsFederate(chart, 'meshGateway.replicas=3')
      await useHelm(major)
      assert.equal(await replicasOf(GATEWAY), 3)
    })

    await context.test("keeps an autoscaler's replicas", async () => {
      for (const replicas of [6, 7, 8]) {
        const current = await replicasOf(GATEWAY)
        await upgrade('meshGateway.autoscaling.enabled=true')
        assert.equal(await replicasOf(GATEWAY), current)
        await kubectl(`scale ${GATEWAY} --replicas=${replicas}`)
      }
      await tools.helm(['rollback', release])
    })
  })
}

test('Helm 4 upgrades the previous release, whose webhooks AKS has edited', async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-chart-'))
  context.after(() => rmSync(folder, { recursive: true }))
  execFileSync('tar', ['-x', '-C', folder], { input: execFileSync('git', ['archive', PREVIOUS_RELEASE, chart]) })
  await useHelm(4)
  await installAsFederate(join(folder, chart))
  // AKS keeps owning what it edited before the release had this annotation.
  await kubectl(
    'annotate mutatingwebhookconfigurations,validatingwebhookconfigurations --all admissions.enforcer/disabled-',
  )
  await editWebhooks()
  await upgrade()
  await assertMatchesRelease()
  assert.match(await preflight('connectInject.k8sDenyNamespaces={other}'), /^problem .*admissionsenforcer/)
})
