/**
 * The event `adoption`: a running application joins the mesh, gets two releases, and moves a backend to the other
 * cluster. It uses the commands of docs/guides/adopt.md. No call may fail, and no manifest is edited.
 */
import assert from 'node:assert/strict'
import { installGatewayApi } from '../../kube/gateway-api.ts'
import { eventually } from '../../support/eventually.ts'
import type { Federation } from '../federation.ts'
import { CONTEXTS, entry } from '../manifests.ts'
import { options } from '../options.ts'
import type { IsRemovable } from '../proxies.ts'
import { canaryRoute, orders, SHOP, stock, versionService } from './manifests.ts'
import { removeShop, Shop, WAIT } from './shop.ts'

/** The Helm values that the story needs in both clusters. */
export const ADOPTION_SETTINGS = [
  'allowAuditMode',
  'allowPortExceptions',
  'apiGateway.enabled',
  'apiGateway.meshRoutes',
].map((name) => `connectInject.${name}=true`)

const PREVIEW = `hanse k8s check -context dc1 -preview ${SHOP}`
const AUDITED = /audit mode: .*shop/

const sh = (shop: Shop, command: string) => shop.federation.clusters.sh(command)

function inBoth({ federation }: Shop, action: 'apply' | 'delete', ...items: readonly object[]): void {
  for (const context of CONTEXTS) federation[action](context, ...items)
}

/** The filter chains that audit mode needed: plaintext without an exception, and upstreams and lanes without an intention. */
const isOnlyForAudit: IsRemovable = ({ pod, key }) => {
  if (key.includes('plaintext:')) return !(pod.includes('/web-') ? /plaintext:(8080|9100)/ : /plaintext:9100/).test(key)
  if (key.includes(' lane:')) return !/\/shop_(web:shop_orders|orders:shop_stock):/.test(key)
  if (key.includes('addresses~')) return false
  const upstream = pod.includes('/web-') ? 'orders' : pod.includes('/orders-') ? 'stock' : undefined
  return key.startsWith('outbound') && !(upstream && new RegExp(`shop_${upstream}(?!-)`).test(key))
}

const chainsOf =
  (names: RegExp): IsRemovable =>
  ({ key }) =>
    names.test(key)

/** `hanse k8s status` exits with 1 if it finds a problem. */
const expectHealthy = (shop: Shop) =>
  shop.expect('both clusters are healthy and enforce intentions', async () => {
    for (const context of CONTEXTS) {
      const check = () => assert.doesNotMatch(sh(shop, `hanse k8s status -context ${context}`), AUDITED)
      await eventually(`${context} has no problem`, check, WAIT)
    }
  })

async function preview(shop: Shop): Promise<void> {
  await shop.step('No mesh: preview the namespace', async () => {
    // These calls are refused later. A call that never works would prove nothing then.
    assert.ok(shop.canCall('visitor', 'orders') && shop.canCall('web', 'stock'))
    await shop.expect('the preview lists identities, protocols and outside callers', () => {
      const text = sh(shop, PREVIEW)
      assert.match(text, /Deployment shop\/orders-v1: identity shop\/orders(?!-)/)
      assert.match(text, /Service shop\/orders port 80: http/)
      assert.match(text, /Service shop\/stock port 8081: grpc/)
      assert.match(text, /^WARNING +Service shop\/web: .*LoadBalancer/m)
      assert.match(text, /^WARNING +Service shop\/stock-metrics: /m)
    })
  })
}

async function audit(shop: Shop): Promise<void> {
  // In this order, a caller joins before its destination (`orders`), and one after it (`web`).
  for (const context of CONTEXTS) {
    shop.kubectl(context, `label namespace ${SHOP} consul.hashicorp.com/connect-inject=true hanse/audit=true`)
  }
  for (const name of ['orders-v1', 'stock', 'web']) {
    await shop.step(`Audit: restart ${name}`, () => shop.kubectl('dc1', `rollout restart deployment/${name}`))
  }
  await shop.step('Audit: apply the suggested resources to both clusters', async () => {
    await shop.holdStream()
    await shop.expect('gRPC calls are balanced', () => shop.untilServedBy('stock', shop.pods('dc1', 'stock')))
    await shop.expect('status lists the namespace', () =>
      assert.match(sh(shop, 'hanse k8s status -context dc1'), AUDITED),
    )
    const suggest = `hanse intention suggest -context dc1 -namespace ${SHOP} > mesh.yaml`
    await eventually('the suggestion is complete', () => sh(shop, suggest), WAIT)
    process.stdout.write(sh(shop, 'cat mesh.yaml'))
    for (const context of CONTEXTS) shop.kubectl(context, 'apply --filename mesh.yaml')
    for (const context of CONTEXTS) shop.kubectl(context, 'wait --for condition=Synced --filename mesh.yaml')
  })
}

async function enforce(shop: Shop): Promise<void> {
  const removeLabel = async () => {
    for (const context of CONTEXTS) shop.kubectl(context, `label namespace ${SHOP} hanse/audit-`)
    const refused = [
      ['visitor', 'orders'],
      ['visitor', 'stock'],
      ['web', 'stock'],
      ['stock', 'web'],
    ] as const
    for (const [from, to] of refused) {
      await shop.expect(`${from} cannot call ${to}`, () =>
        eventually('it is refused', () => !shop.canCall(from, to), WAIT),
      )
    }
    await expectHealthy(shop)
    await shop.expect('the preview has no more warnings', () =>
      assert.doesNotMatch(sh(shop, PREVIEW), /^WARNING .* shop\//m),
    )
    await shop.expect('admission warns only of an exposed port without an exception', () => {
      const dryRun = '--dry-run=server 2>&1'
      assert.match(
        shop.kubectl('dc1', `expose service stock --name public --type LoadBalancer --target-port 8081 ${dryRun}`),
        /^Warning: .*LoadBalancer/m,
      )
      assert.doesNotMatch(
        shop.kubectl('dc1', `expose service web --name public --type LoadBalancer --target-port 8080 ${dryRun}`),
        /Warning/,
      )
    })
  }
  await shop.step('Enforced: remove the audit label', removeLabel, isOnlyForAudit)
}

async function canary(shop: Shop): Promise<void> {
  const versions = [versionService('v1'), versionService('v2')]
  await shop.step('Canary: add a Service for each version, and a route', () =>
    inBoth(shop, 'apply', ...versions, canaryRoute(0)),
  )
  await shop.step('Canary: start v2, and send it half and then all of the calls', async () => {
    shop.federation.apply('dc1', orders('v2'))
    await shop.settle()
    await shop.untilServedBy('orders', shop.pods('dc1', 'orders-v1'))
    inBoth(shop, 'apply', canaryRoute(50))
    await shop.untilServedBy('orders', shop.pods('dc1', 'orders'))
    inBoth(shop, 'apply', canaryRoute(100))
    await shop.untilServedBy('orders', shop.pods('dc1', 'orders-v2'))
  })
  await shop.releaseStream()
  const finish = async () => {
    shop.federation.delete('dc1', orders('v1'))
    inBoth(shop, 'delete', canaryRoute(100))
    await shop.settle()
    inBoth(shop, 'delete', ...versions)
  }
  await shop.step('Canary: remove v1, the route and its Services', finish, chainsOf(/orders-v[12]/))
}

/** Moves the selector of the live Service, as Argo Rollouts does. */
async function blueGreen(shop: Shop): Promise<void> {
  const select = (version: string) => {
    for (const context of CONTEXTS) shop.kubectl(context, `set selector service orders app=orders,version=${version}`)
    return shop.untilServedBy('orders', shop.pods('dc1', `orders-${version}`))
  }
  const start = async () => {
    await select('v2')
    inBoth(shop, 'apply', versionService('v3', 'orders-preview'))
    shop.federation.apply('dc1', orders('v3'))
  }
  // A sidecar keeps the lanes of a removed Service for a few seconds.
  await shop.step('Blue-green: start v3 behind a preview Service', start, chainsOf(/orders-v[12]/))
  const switchOver = async () => {
    for (const version of ['v3', 'v2', 'v3']) await select(version)
    shop.federation.delete('dc1', orders('v2'))
  }
  await shop.step('Blue-green: switch, switch back, switch again, and remove v2', switchOver)
}

async function move(shop: Shop): Promise<void> {
  await shop.step('Move: add failover, and start stock in dc2', () => {
    inBoth(shop, 'apply', entry('ServiceResolver', 'stock', { failover: { '*': { datacenters: CONTEXTS } } }, SHOP))
    shop.federation.apply('dc2', stock)
  })
  const stopLocalPods = () => {
    shop.kubectl('dc1', 'scale deployment/stock --replicas 0')
    return shop.untilServedBy('stock', shop.pods('dc2', 'stock'))
  }
  await shop.step('Move: stop stock in dc1', stopLocalPods)
  await shop.step("Move: delete dc1's copy of the intentions of stock", async () => {
    await shop.holdStream()
    shop.kubectl('dc1', 'delete serviceintentions stock')
    await expectHealthy(shop)
    await shop.expect('web still cannot call stock', () => assert.equal(shop.canCall('web', 'stock'), false))
  })
}

/** Runs the story. The shop stays for diagnosis, until the next event removes it. */
export async function adopt(federation: Federation): Promise<void> {
  if (options.reuse) removeShop(federation)
  for (const context of CONTEXTS) installGatewayApi(federation.clusters, context)
  const shop = await Shop.start(federation)
  try {
    for (const chapter of [preview, audit, enforce, canary, blueGreen, move]) await chapter(shop)
  } finally {
    await shop.stop()
  }
  if (shop.problems.length > 0) throw new Error(shop.problems.join('\n'))
}
