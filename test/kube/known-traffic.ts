/**
 * A known load within and across two federated clusters, and the checks that `hanse traffic` and
 * `hanse intention suggest` must pass with it. Intentions must allow all calls at first.
 *
 * | cluster and namespace | pod | its Services |
 * |---|---|---|
 * | dc1, market | web | web, which calls the others |
 * | | orders (two) | orders |
 * | | stock | stock (TCP), vault (denied) and audit (never called) |
 * | dc2, bank | payments | payments, which calls orders, and ledger (TCP) |
 *
 * With flat names and ACLs, a pod has only one Service, so each of them gets its own pod.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { TrafficEdge, TrafficStats, TrafficSummary } from '#codec'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import type { Clusters } from './clusters.ts'
import { Installation } from './installation.ts'
import type { Measured } from './unchanged/known-load.ts'
import { Namespace } from './unchanged-applications.ts'

export const WEB = 'deployment/web'
const PAYMENTS = 'deployment/payments'
const WAIT = { timeoutMs: 60_000, pollMs: 1_000 }
const FAILED = /^failed/
export const DENIED_CALLS = 5

/** Deploys a program of `unchanged/`, with Services that each have a target port and a protocol. */
export function deploy(
  namespace: Namespace,
  WORKLOAD: string,
  services: Readonly<Record<string, readonly [number, string]>>,
  { PROGRAM = 'known-server.ts', READY_PORT = '9000', REPLICAS = '1', INJECT = 'true' } = {},
): void {
  for (const [SERVICE, [port, PROTOCOL]] of Object.entries(services)) {
    namespace.applyTemplate('known-service.yaml', { SERVICE, WORKLOAD, TARGET_PORT: String(port), PROTOCOL })
  }
  namespace.applyTemplate('known-workload.yaml', { WORKLOAD, PROGRAM, READY_PORT, REPLICAS, INJECT })
}

/** Asserts that a figure is within a tolerance of a range. */
function assertNear(
  figures: TrafficStats,
  name: string,
  [low, high]: readonly [number, number],
  tolerance: number,
): void {
  const actual = Number(figures[name as keyof TrafficStats])
  const isNear = actual >= low * (1 - tolerance) && actual <= high * (1 + tolerance)
  assert.ok(isNear, `${name} must be from ${low} to ${high}: ${JSON.stringify(figures)}`)
}

export class KnownTraffic {
  readonly market: Namespace
  readonly bank: Namespace
  readonly clusters: Clusters
  /** The median latencies in milliseconds that checkFigures() has verified, by "source destination". */
  readonly medians = new Map<string, number>()
  readonly #isQualified: boolean

  /** @param isQualified - whether the federation has namespaces */
  constructor(clusters: Clusters, { isQualified }: { readonly isQualified: boolean }) {
    this.clusters = clusters
    this.#isQualified = isQualified
    this.market = new Namespace(clusters, 'dc1', 'market')
    this.bank = new Namespace(clusters, 'dc2', 'bank')
    this.market.configure('ServiceIntentions', 'vault', {
      destination: { name: 'vault' },
      sources: [{ name: 'web', action: 'deny' }],
    })
    // `appProtocol` has an effect only with namespaces.
    for (const name of isQualified ? [] : ['orders', 'payments', 'vault', 'audit']) {
      this.market.configure('ServiceDefaults', name, { protocol: 'http' })
    }
    deploy(this.market, 'web', { web: [8080, 'http'] })
    deploy(this.market, 'orders', { orders: [8080, 'http'] }, { REPLICAS: '2' })
    for (const [namespace, pod, services] of [
      [this.market, 'stock', { stock: [9000, 'tcp'], vault: [8081, 'http'], audit: [8082, 'http'] }],
      [this.bank, 'payments', { payments: [8080, 'http'], ledger: [9000, 'tcp'] }],
    ] as const) {
      if (isQualified) deploy(namespace, pod, services)
      else for (const [name, port] of Object.entries(services)) deploy(namespace, name, { [name]: port })
    }
    for (const namespace of [this.market, this.bank]) clusters.sh(namespace.rollouts(['deployment']))
  }

  /** Returns how the CLI and the UI spell `namespace/service` in this federation. */
  shown(service: string): string {
    return this.#isQualified ? service : service.replace(/.*\//, '')
  }

  /** Returns the catalog's name for `namespace/service`. */
  named(service: string): string {
    return this.shown(service).replace('/', '_')
  }

  /** Returns the mesh DNS name of `namespace/service` in a datacenter. */
  host(service: string, datacenter: string): string {
    const [namespace, name] = service.split('/')
    return `${name}.virtual.${this.#isQualified ? `${namespace}.ns.${datacenter}.dc` : datacenter}.consul`
  }

  /** The calls of the load, by calling pod. */
  get #loads() {
    const [payments, ledger] = [this.host('bank/payments', 'dc2'), this.host('bank/ledger', 'dc2')]
    return [
      {
        ...{ from: this.market, pod: WEB, source: 'market/web' },
        calls: {
          'market/orders': 'http://orders/?every=20',
          'market/stock': 'tcp://stock:80',
          'bank/payments': `http://${payments}/?every=5`,
          'bank/ledger': `tcp://${ledger}:80`,
        },
      },
      {
        ...{ from: this.bank, pod: PAYMENTS, source: 'bank/payments' },
        calls: { 'market/orders': `http://${this.host('market/orders', 'dc1')}/?every=10` },
      },
    ]
  }

  /** Returns the edges between the load's services, as `hanse traffic` prints them in a cluster. */
  #edges(context: string): readonly TrafficEdge[] {
    const command = `hanse traffic -context ${context} -window 15m -format=json`
    const { Edges, Datacenters }: TrafficSummary = JSON.parse(this.clusters.sh(command))
    assert.deepEqual(
      Datacenters?.map(({ Datacenter, Status, SilentServices }) => [Datacenter, Status, SilentServices ?? []]).sort(),
      [
        ['dc1', 'ok', []],
        ['dc2', 'ok', []],
      ],
    )
    return (Edges ?? []).filter(({ Source }) => this.#loads.some(({ source }) => Source === this.named(source)))
  }

  #figures(edges: readonly TrafficEdge[], source: string, destination: string): TrafficStats {
    const ends = [source, destination].flatMap((each) => [this.named(each), each.startsWith('bank/') ? 'dc2' : 'dc1'])
    const edge = edges.find(
      (each) =>
        [each.Source, each.SourceDatacenter, each.Destination, each.DestinationDatacenter].join() === ends.join(),
    )
    assert.ok(edge, `no edge ${ends} in ${JSON.stringify(edges)}`)
    return edge.Figures
  }

  /** Waits until each caller resolves its callees, and its Envoy has their endpoints. A trial call would be counted. */
  async #untilConfigured(): Promise<void> {
    for (const { from, pod, calls } of this.#loads) {
      const lookups = Object.values(calls).map((url) => `getent hosts ${new URL(url).hostname}`)
      await this.clusters.until(`${pod} resolves its callees`, from.exec(pod, `sh -c '${lookups.join(' && ')}'`))
      const read = `node -e "fetch('http://127.0.0.1:19000/clusters').then((r) => r.text()).then(console.log)"`
      const healthy = (service: string) => new RegExp(`\\b${this.named(service)}\\.default\\..*health_flags::healthy`)
      await this.clusters.until(`${pod} knows its callees`, from.exec(pod, read), (text) =>
        Object.keys(calls).every((each) => healthy(each).test(text)),
      )
    }
  }

  /** Runs the load once, from both clusters at a time. Asserts that only the injected errors occur. */
  run() {
    const commands = this.#loads.map(({ from, pod, calls }, index) => {
      const urls = Object.values(calls).map((url) => `'${url}'`)
      return `${from.exec(pod, `node /app/known-load.ts ${urls.join(' ')}`)} > measured-${index} &`
    })
    this.clusters.sh(`${commands.join('\n')}\nwait`)
    return this.#loads.flatMap(({ source, calls }, index) => {
      const results: readonly Measured[] = JSON.parse(this.clusters.sh(`cat measured-${index}`))
      return Object.keys(calls).map((destination, at) => {
        const failures = results[at]?.failures ?? []
        assert.equal(failures.length, 0, `${source} to ${destination}: ${failures.length} × ${[...new Set(failures)]}`)
        return { source, destination, ...results[at]! }
      })
    })
  }

  /** Runs the load, and compares the figures in both clusters with those of the load generator. */
  async checkFigures(t: TestContext): Promise<void> {
    await this.#untilConfigured()
    const measured = this.run()
    let edges: readonly TrafficEdge[] = []
    await eventually(
      'both clusters show the whole load',
      () => {
        const [first, second] = [this.#edges('dc1'), this.#edges('dc2')]
        for (const { source, destination, counts } of measured) {
          const figures = this.#figures(first, source, destination)
          for (const [name, count] of Object.entries(counts)) assertNear(figures, name, [count, count], 0.01)
        }
        // The two queries end at different times.
        const timeless = ({ Figures, ...ends }: TrafficEdge) => [
          ends,
          { ...Figures, DurationMs: 0, RequestsPerSecond: 0 },
        ]
        assert.deepEqual(second.map(timeless), first.map(timeless))
        edges = first
      },
      WAIT,
    )
    assert.equal(edges.length, measured.length, JSON.stringify(edges))
    for (const { source, destination, counts, percentiles } of measured) {
      const figures = this.#figures(edges, source, destination)
      t.diagnostic(
        `${source} to ${destination}: ${JSON.stringify({ ...counts, ...percentiles })}, shown as ${JSON.stringify(figures)}`,
      )
      for (const [name, range] of Object.entries(percentiles)) assertNear(figures, name, range, 0.1)
      this.medians.set(`${source} ${destination}`, Number(figures.P50Ms))
    }
    const table = this.clusters.sh('hanse traffic -context dc2 -window 15m -edges')
    const row = `^${this.shown('market/web')} +dc1 +${this.shown('bank/payments')} +dc2 +[\\d.]+ +80% `
    assert.match(table, new RegExp(row, 'm'))
  }

  /** Calls the ClusterIP of a service that an intention denies. */
  async checkDenial(): Promise<void> {
    const urls = Array.from({ length: DENIED_CALLS }, () => 'http://vault')
    const results: readonly string[] = JSON.parse(
      this.clusters.sh(this.market.exec(WEB, `node /app/call.ts ${urls.join(' ')}`)),
    )
    for (const result of results) assert.match(result, FAILED)
    await eventually(
      'the other cluster shows the denied calls',
      () => assert.equal(this.#figures(this.#edges('dc2'), 'market/web', 'market/vault').Denied, DENIED_CALLS),
      WAIT,
    )
  }

  async #setGracefulDefaultDeny(): Promise<void> {
    const type = { apiVersion: 'consul.hashicorp.com/v1alpha1', kind: 'ProxyDefaults' }
    const spec = { config: { graceful_default_deny: true } }
    this.clusters.write('graceful.json', { ...type, metadata: { name: 'global', namespace: 'consul' }, spec })
    this.clusters.sh('kubectl --context dc1 apply --filename graceful.json')
    const primary = new Installation(this.clusters, 'dc1')
    for (const name of ['dc1', 'dc2']) {
      const read = primary.consulAsManager(`config read -kind proxy-defaults -name global -datacenter ${name}`)
      await this.clusters.until(`${name} has the setting`, read, (text) => text.includes('graceful_default_deny'))
    }
  }

  /**
   * Follows the manual's steps for the switch to default-deny.
   *
   * @param lastLine - what the report must say about the switch
   * @param switchToDeny - a script that does that
   */
  async checkDefaultDeny(lastLine: RegExp, switchToDeny: string): Promise<void> {
    const page = new Page('docs/reference/suggested-intentions.md')
    const firstReport = await page.run('suggest', this.clusters)
    await page.run('apply', this.clusters)
    const denied = `Denied calls, which get no intention:[^]*${this.shown('market/web')} in dc1 +${this.shown('market/vault')}`
    assert.match(firstReport, new RegExp(denied))
    const suggest = `(${page.command('suggest')}) 2>&1`
    const report = await this.clusters.until('no further intentions are needed', suggest, (text) =>
      text.includes('need no further intentions'),
    )
    assert.match(report.trimEnd().split('\n').at(-1) ?? '', lastLine)

    await this.#setGracefulDefaultDeny()
    this.clusters.sh(`rm -f switched; (${switchToDeny}; echo $? > switched) > switch.log 2>&1 &`)
    do this.run()
    while (this.clusters.sh('cat switched 2> /dev/null || true') === '')
    assert.equal(this.clusters.sh('cat switched'), '0\n', this.clusters.sh('cat switch.log'))
    await this.market.expectCalls(WEB, { 'http://audit': FAILED, 'http://vault': FAILED, 'http://orders': 'ok' })
    await this.bank.expectCalls(PAYMENTS, { 'http://payments.bank': FAILED })
    await eventually(
      'the call that was not observed appears as denied',
      () => assert.notEqual(this.#figures(this.#edges('dc1'), 'market/web', 'market/audit').Denied, 0),
      WAIT,
    )
    this.run()
  }
}
