/**
 * The events of the benchmark `failures`. No event changes the catalog: they show the time before a probe fails.
 */
import type { Fault } from './application.ts'
import { type Host, silence } from './hosts.ts'
import type { Kind } from './kinds.ts'
import type { Target, World } from './world.ts'

/** An application's consecutive 5xx responses after which Envoy ejects it by default. */
export const EJECTION_THRESHOLD = 5

/** A fault, and the calls that run during it. */
export interface FailureEvent {
  readonly title: string
  /** The Services that the sidecar calls. The API gateway routes to the first. */
  readonly targets: readonly [Target, ...Target[]]
  /** How long the calls continue after the fault, in the benchmark and in its short form. */
  readonly seconds: readonly [number, number]
  /** Multiplies the rate of calls. */
  readonly rateFactor?: number
  /** `none`: no HTTP or gRPC call fails. `threshold`: only those that cause the ejections. `baseline`: a ratio. */
  readonly goal?: 'none' | 'threshold' | 'baseline'
  /** Whether the event can lose a call that is already on its way to the application. */
  losesCallsInFlight?(kind: Kind): boolean
  /** Whether the same event exists without the mesh. */
  readonly hasBaseline: boolean
  /** @returns the repair, unless `World.reset()` is enough */
  inject(world: World): Promise<undefined | (() => void)>
}

const firstPods = ({ pods }: World) => [pods.local, pods.remote, pods.plain].flatMap((each) => each.slice(0, 1))
const allLocalPods = ({ pods }: World) => [...pods.failover, ...pods.plain]

const inApplications = (hostsOf: (world: World) => readonly Host[], fault: Fault | 'crash') => async (world: World) =>
  void (await Promise.all(hostsOf(world).map((host) => (fault === 'crash' ? host.crash() : host.apply(fault)))))

const ONE_APPLICATION = { targets: ['local', 'remote'], seconds: [15, 2], goal: 'none', hasBaseline: true } as const
const FAILOVER = { targets: ['failover'], hasBaseline: true } as const
const GATEWAY = { targets: ['remote'], hasBaseline: false, losesCallsInFlight: () => true } as const

const gatewayKilled = (datacenter: 'dc1' | 'dc2', whose: string): FailureEvent => ({
  ...GATEWAY,
  title: `One of the ${whose} two mesh gateways is killed`,
  seconds: [15, 2],
  inject: async ({ meshGateways }) => void (await meshGateways[datacenter][0]?.kill()),
})

const gatewaySilent = (datacenter: 'dc1' | 'dc2', whose: string): FailureEvent => ({
  ...GATEWAY,
  title: `One of the ${whose} two mesh gateways drops all packets`,
  seconds: [45, 6],
  inject: async ({ meshGateways }) => silence(meshGateways[datacenter][0]!.ip),
})

/** The events by name. */
export const EVENTS: Readonly<Record<string, FailureEvent>> = {
  'stop-listening': {
    ...ONE_APPLICATION,
    title: 'One of three applications stops listening',
    inject: inApplications(firstPods, 'stop-listening'),
  },
  crash: {
    ...ONE_APPLICATION,
    title: 'One of three applications crashes',
    losesCallsInFlight: () => true,
    inject: inApplications(firstPods, 'crash'),
  },
  'shut-down': {
    ...ONE_APPLICATION,
    title: 'One of three applications shuts down gracefully',
    // HTTP/1.1 cannot say whether a server that closes an idle connection has read the next request. The sidecar
    // repeats a GET, but if that is refused, the GET may have crashed the application, and goes to no other instance.
    losesCallsInFlight: ({ appProtocol }) => appProtocol === 'http',
    inject: inApplications(firstPods, 'shut-down'),
  },
  'failover-refused': {
    ...FAILOVER,
    title: 'Both local applications refuse connections, with a failover',
    // Long enough for the first ejections to end.
    seconds: [25, 2],
    goal: 'none',
    losesCallsInFlight: () => true,
    inject: inApplications(allLocalPods, 'crash'),
  },
  'failover-503': {
    ...FAILOVER,
    title: 'Both local applications answer 503, with a failover',
    // Shorter than an ejection, after which the instances are tried again.
    seconds: [8, 3],
    // A late ejection shows only if many calls start meanwhile.
    rateFactor: 3,
    goal: 'threshold',
    inject: inApplications(allLocalPods, 'answer-503'),
  },
  'local-gateway-killed': gatewayKilled('dc1', "caller's"),
  'remote-gateway-killed': gatewayKilled('dc2', "destination's"),
  'silent-pod': {
    ...ONE_APPLICATION,
    title: 'One of three pods drops all packets',
    seconds: [45, 10],
    goal: 'baseline',
    async inject(world) {
      const repairs = firstPods(world).map(({ ip, inside }) => silence(ip, inside))
      return () => {
        for (const repair of repairs) repair()
      }
    },
  },
  'local-gateway-silent': gatewaySilent('dc1', "caller's"),
  'remote-gateway-silent': gatewaySilent('dc2', "destination's"),
}
