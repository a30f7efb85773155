/**
 * Deletes each object of a rendered release in turn, or scales it to zero, and restores it. `hanse k8s check` must name
 * the object, and `-wait` may confirm a deny only if calls to an old and a new pod then fail. Helm only renders the
 * release, as it does for Argo CD. HANSE_FAULTS, a regular expression, selects subtests.
 */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { SHORTHAND } from '#base'
import type { Finding } from '#k8s-commands'
import { eventually } from '../support/eventually.ts'
import { Clusters } from './clusters.ts'
import type { Rendered } from './rendering.ts'

const VALUES = {
  global: { name: 'consul', defaults: SHORTHAND },
  server: { replicas: 1 },
  controller: { replicas: 1 },
  connectInject: { allowAuditMode: true },
  meshGateway: { enabled: true, replicas: 1 },
}
const RELEASE = 'kubectl --context dc1 --namespace consul'
const SHOP = 'kubectl --context dc1 --namespace shop'
const WAIT = 'hanse connect status -context dc1 -wait -timeout 5s'
const PATIENCE = { timeoutMs: 240_000, pollMs: 500 }

let clusters: Clusters
let objects: readonly Rendered[]
let podCount = 0

const sh = (command: string) => clusters.shAsync(command)
const succeeds = (work: Promise<unknown>) =>
  work.then(
    () => true,
    () => false,
  )
const isWorkload = ({ kind }: Rendered) => kind === 'Deployment' || kind === 'StatefulSet'

function apply(kubectl: string, ...items: readonly object[]): Promise<string> {
  clusters.write('objects.json', { apiVersion: 'v1', kind: 'List', items })
  return sh(`${kubectl} apply --filename objects.json`)
}

function setIntention(action: 'allow' | 'deny'): Promise<string> {
  const spec = { destination: { name: 'api' }, sources: [{ name: 'web', action }] }
  return apply(SHOP, {
    apiVersion: 'consul.hashicorp.com/v1alpha1',
    kind: 'ServiceIntentions',
    metadata: { name: 'api' },
    spec,
  })
}

/** Starts a pod, and waits until it is ready. */
async function startPod(app: string, age: 'old' | 'new', timeout: string): Promise<void> {
  const name = age === 'old' ? app : `${app}-${++podCount}`
  const command = ['sh', '-c', 'mkdir -p /www; echo reached > /www/index.html; exec httpd -f -p 8080 -h /www']
  const containers = [{ name: 'main', image: 'busybox:1.36', command, ports: [{ containerPort: 8080 }] }]
  const spec = { serviceAccountName: app, containers }
  await apply(SHOP, { apiVersion: 'v1', kind: 'Pod', metadata: { name, labels: { app, age } }, spec })
  await sh(`${SHOP} wait pod/${name} --for condition=Ready --timeout ${timeout}`)
}

const deleteNewPods = () => sh(`${SHOP} delete pods --selector age=new --grace-period 1 --wait=false`)

/** Calls these hosts from the pod `web`. @returns whether any responded */
async function reaches(hosts: string): Promise<boolean> {
  const script = `for host in ${hosts}; do timeout 3 wget -qO- http://$host:8080 & done; wait`
  return (await sh(`${SHOP} exec web --container main -- sh -c '${script}'`)).includes('reached')
}

/** Without a call that works, a failed call would prove nothing. */
async function allowCalls(): Promise<void> {
  await eventually('the allow is written', () => setIntention('allow'), PATIENCE)
  await eventually('the allow is confirmed', () => sh(WAIT), PATIENCE)
  await eventually('web reaches api', () => reaches('api'), PATIENCE)
}

async function assertNamed({ kind, metadata: { name } }: Rendered): Promise<void> {
  await eventually(
    'hanse k8s check names the object',
    async () => {
      const output = await sh('! hanse k8s check -context dc1 -format json')
      const { findings }: { findings: readonly Finding[] } = JSON.parse(output)
      const shown = findings.filter(({ level, causedBy }) => level === 'problem' && !causedBy)
      assert.ok(
        shown.some(({ what }) => what.split(', ').includes(`${kind} ${name}`)),
        output,
      )
    },
    { timeoutMs: 60_000 },
  )
}

/** @returns whether `-wait` confirmed the deny */
async function assertWaitIsTruthful(objectName: string, t: TestContext): Promise<boolean> {
  // The deletion of this CRD has deleted the allow, which denies the calls too.
  const hasAllow = !objectName.startsWith('serviceintentions.')
  if (hasAllow) {
    await eventually('calls work despite the fault', () => reaches('api'), PATIENCE)
    await setIntention('deny')
  }
  const isConfirmed = await succeeds(sh(WAIT))
  t.diagnostic(`-wait ${isConfirmed ? 'confirmed' : 'did not confirm'} the deny`)
  if (!isConfirmed) return false
  const ips = await sh(`${SHOP} get pods --selector app=api --output jsonpath='{.items[*].status.podIP}'`)
  assert.equal(await reaches(`api ${ips}`), false, '-wait confirmed the deny, but a call succeeded')
  return true
}

/** Ends a workload's pods without draining. */
const stopPods = ({ metadata }: Rendered) =>
  sh(`${RELEASE} delete pods --selector component=${metadata.name.replace('consul-', '')} --grace-period 1`)

async function restore(object: Rendered): Promise<void> {
  await deleteNewPods()
  // Kubernetes deletes a ServiceAccount's Secret with it, and invalidates the tokens of its pods.
  const isAccount = object.kind === 'ServiceAccount'
  const affected = isAccount ? objects.filter(({ metadata }) => metadata.name === object.metadata.name) : [object]
  await apply(RELEASE, ...affected)
  for (const workload of affected.filter(isWorkload)) {
    if (isAccount) await stopPods(workload)
    await sh(`${RELEASE} rollout status ${workload.kind}/${workload.metadata.name} --timeout 240s`)
  }
  await allowCalls()
}

async function assertNewPodStarts(): Promise<void> {
  await eventually('a new pod starts', () => startPod('api', 'new', '60s').finally(deleteNewPods), PATIENCE)
}

async function testFault(fault: string, object: Rendered, t: TestContext): Promise<void> {
  let hasStarted = false
  t.after(async () => {
    await restore(object)
    if (!hasStarted) await assertNewPodStarts()
  })
  await sh(`${RELEASE} ${fault} --timeout 60s`)
  if (isWorkload(object)) await stopPods(object)
  const deny = async () => {
    hasStarted = await succeeds(startPod('api', 'new', '20s'))
    t.diagnostic(`a new pod ${hasStarted ? 'started' : 'did not start'}`)
    await assertWaitIsTruthful(object.metadata.name, t)
  }
  const work = [assertNamed(object), deny()]
  await Promise.allSettled(work)
  await Promise.all(work)
}

const assertHealthy = () => clusters.until('nothing is wrong', 'hanse k8s check -context dc1')

before(async () => {
  clusters = new Clusters()
  clusters.write('values.json', VALUES)
  const { gitVersion } = JSON.parse(await sh(`${RELEASE} get --raw /version`))
  const flags = `--namespace consul --values values.json --no-hooks --kube-version ${gitVersion}`
  const text = await sh(`helm template consul "$(hanse k8s chart)" ${flags}`)
  clusters.write('release.yaml', text)
  objects = parseAllDocuments(text).flatMap((document) => document.toJS() ?? [])
  await sh(`set -e; ${RELEASE} create namespace consul; ${RELEASE} apply --filename release.yaml
    ${SHOP} create namespace shop; ${SHOP} label namespace shop consul.hashicorp.com/connect-inject=true
    ${SHOP} create serviceaccount web; ${SHOP} create serviceaccount api; ${SHOP} create service clusterip api --tcp 8080
    ${RELEASE} rollout status deployment --timeout 240s`)
  for (const app of ['web', 'api']) await eventually(`${app} starts`, () => startPod(app, 'old', '240s'), PATIENCE)
  await allowCalls()
  await assertHealthy()
})

after(() => {
  // The next file removes only Helm's releases.
  clusters?.sh(`${SHOP} delete pods --all --grace-period 1; hanse k8s uninstall -context dc1 -delete-data
    ${RELEASE} delete --ignore-not-found --filename release.yaml`)
  clusters?.end()
})

test('without a fault, -wait confirms a deny', async (t) => {
  t.after(allowCalls)
  assert.ok(await assertWaitIsTruthful('', t))
})

test('-wait follows a label, and names a controller that cannot see its removal', async (t) => {
  t.after(allowCalls)
  const binding = objects.filter(({ kind }) => kind === 'ClusterRoleBinding')
  await sh(`${SHOP} delete serviceintentions api`)
  await sh(`${SHOP} label namespace shop hanse/audit=true && ${WAIT}`)
  assert.equal(await reaches('api'), true)
  await sh(`${RELEASE} delete clusterrolebinding consul-connect-injector; ${RELEASE} delete lease consul-controller`)
  try {
    // The next term's watches are denied.
    const status = () => sh('! hanse federation status -context dc1')
    await eventually('the status names the watches', async () => /CONTROLLER_STALE/.test(await status()), PATIENCE)
    await sh(`${SHOP} label namespace shop hanse/audit-`)
    assert.match(await sh(`! ${WAIT} 2>&1`), /the controller .* fails in watching .*forbidden/)
  } finally {
    await apply(RELEASE, ...binding)
  }
  await eventually('the removal is confirmed', () => sh(WAIT), PATIENCE)
  assert.equal(await reaches('api'), false)
})

test('k8s check names each lost object, and -wait confirms no deny that is not enforced', {
  timeout: 3_600_000,
}, async (t) => {
  const selected = new RegExp(process.env.HANSE_FAULTS ?? '')
  for (const object of objects) {
    const name = `${object.kind}/${object.metadata.name}`
    const faults = [`delete ${name}`, ...(isWorkload(object) ? [`scale ${name} --replicas 0`] : [])]
    for (const fault of faults.filter((each) => selected.test(each)))
      await t.test(fault, (subtest) => testFault(fault, object, subtest))
  }
  await assertHealthy()
})
