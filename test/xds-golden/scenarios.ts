/**
 * The scenarios that have golden files: the set-ups that users run, each as small as it can be.
 */
import { MIGRATION_ALIAS_DESCRIPTION } from '#mesh'
import { ENVOY_VERSIONS } from '#xds'
import { NAMESPACE, type Workload } from '../../src/kubernetes/registration/testing/workloads-fixture.ts'
import { currentEnvoy, startedByConsul } from '../xds-diff/envoys.ts'
import type { Scenario, Write } from '../xds-diff/scenario.ts'
import { accessLogs, continued, entry, federate, INVITATION, intentions, register, type Story } from './builders.ts'
import { Deployed } from './pods.ts'

const WEB: Workload = { name: 'web', host: 1, ports: [] }
const API: Workload = { name: 'api', host: 2, ports: [{ name: 'http', port: 8080 }] }
const DB: Workload = { name: 'db', host: 3, ports: [{ name: 'sql', port: 5432 }] }

const policy = (fields: object): Write => ({
  type: 'namespacePolicy',
  body: { Policy: { Namespace: NAMESPACE, ...fields } },
})
const allowWeb = (destination: string) => intentions(destination, { shop_web: 'allow' })

/** Deploys workloads, and connects the sidecar of the first. */
function pods(workloads: readonly [Workload, ...Workload[]], ...writes: readonly Write[]) {
  const deployed = new Deployed(workloads)
  return { envoy: deployed.sidecarOf(workloads[0]), steps: [[...deployed.writes(), ...writes]] }
}

function tcpCallees(): Story[] {
  const withJobs = (shop_jobs: string) => intentions('shop_db', { shop_web: 'allow', shop_jobs })
  const pod = {
    name: 'pod-tcp',
    about: 'A transparent pod with a fixed identity and a TCP port. Each allowed caller has a lane.',
    ...pods([DB, WEB], withJobs('allow')),
  }
  const withPlaintext = [
    continued(
      pod,
      'pod-audit-mode-ended',
      'The lanes that only audit mode allowed drain or close.',
      [policy({ Audit: true })],
      [policy({})],
    ),
    continued(pod, 'pod-audit-mode', 'Audit mode admits plaintext and all callers, and turns the SYN filter off.', [
      policy({ Audit: true }),
    ]),
    continued(
      pod,
      'pod-port-exception',
      'One port passes the SYN filter and accepts plaintext, except from a denied pod.',
      [
        policy({ Exceptions: [{ Service: 'shop_db', Port: 5432 }] }),
        intentions('shop_db', { shop_web: 'deny', shop_jobs: 'allow' }),
      ],
    ),
  ]
  return [
    pod,
    continued(pod, 'pod-tcp-deny', 'A deny closes the lanes of one caller.', [withJobs('deny')]),
    continued(pod, 'pod-tcp-invitation', 'Issuer checks begin when dc2 joins by invitation.', [
      ...federate(2),
      INVITATION,
    ]),
    ...withPlaintext,
    continued(
      pod,
      'pod-second-service',
      'A second Service selects the pod, and inherits the allows of its port.',
      new Deployed([{ ...DB, secondService: 'primary' }]).writes(),
    ),
    {
      ...continued(pod, 'pod-oldest-envoy', 'The oldest Envoy that 0.6.0 started has no lanes.'),
      envoy: { ...pod.envoy, version: ENVOY_VERSIONS.at(-1) ?? '' },
    },
  ]
}

function httpCallees(): Story[] {
  const probed = { ...API, container: { readinessProbe: { httpGet: { path: '/ready', port: 8080 } } } }
  const pod = {
    name: 'pod-http',
    about: 'A transparent pod with an HTTP port, its lanes, and a readiness probe.',
    ...pods([probed, WEB], allowWeb('shop_api')),
  }
  const permissions = [
    { Action: 'deny', HTTP: { PathExact: '/items/all' } },
    { Action: 'allow', HTTP: { PathPrefix: '/items', Methods: ['GET'], Header: [{ Name: 'x-team', Exact: 'a' }] } },
  ]
  return [
    pod,
    continued(pod, 'pod-http-l7-intentions', 'A second caller gets permissions by path, method and header.', [
      entry('service-defaults', 'shop_api', { Protocol: 'http' }),
      intentions('shop_api', { shop_web: 'allow', shop_jobs: permissions }),
    ]),
    continued(
      pod,
      'pod-http-retained-chains',
      'Access logs change the filter chains. The earlier ones stay, also when the pod gets an upstream.',
      [accessLogs('%PROTOCOL%')],
      [...new Deployed([DB]).writes(), intentions('shop_db', { shop_api: 'allow' })],
    ),
    continued(
      pod,
      'pod-http-terminating',
      'The pod is being deleted.',
      new Deployed([{ ...probed, metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }]).writes(),
    ),
  ]
}

function callers(): Story[] {
  const pod = {
    name: 'caller',
    about: 'A pod without ports calls an HTTP Service and a TCP Service transparently.',
    ...pods([WEB, API, DB], allowWeb('shop_api'), allowWeb('shop_db')),
  }
  const remote = new Deployed([{ ...DB, host: 103 }])
  const Routes = [{ Match: { HTTP: { PathPrefix: '/items' } }, Destination: { NumRetries: 2, RequestTimeout: '3s' } }]
  return [
    pod,
    continued(pod, 'caller-failover', 'The TCP Service fails over to dc2, through the mesh gateways.', [
      ...remote.writes().map((write) => ({ ...write, at: 'dc2' })),
      ...federate(1),
      ...federate(2, { Services: ['shop_db'], records: remote.records }),
      entry('service-resolver', 'shop_db', { Failover: { '*': { Datacenters: ['dc2'] } } }),
    ]),
    continued(pod, 'caller-canary', 'The HTTP Service gets a route with retries, and a traffic split.', [
      entry('service-defaults', 'shop_api', { Protocol: 'http' }),
      entry('service-resolver', 'shop_api', { Subsets: { canary: { Filter: 'Service.Meta.version == 2' } } }),
      entry('service-splitter', 'shop_api', { Splits: [{ Weight: 90 }, { Weight: 10, ServiceSubset: 'canary' }] }),
      entry('service-router', 'shop_api', { Routes }),
    ]),
    {
      name: 'caller-headless',
      about: 'The pod calls a pod of a headless Service, and has no intention for another Service.',
      base: pod.name,
      ...pods([WEB, API, { ...DB, isHeadless: true }], allowWeb('shop_db')),
    },
  ]
}

function nameMigration(): Story[] {
  const migrating = { nameMigration: 'switch' }
  const during = new Deployed([DB, WEB], migrating)
  const Sources = [
    { Name: 'shop_web', Action: 'allow' },
    { Name: 'web', Action: 'allow', Description: MIGRATION_ALIAS_DESCRIPTION },
  ]
  const pod = {
    name: 'name-migration',
    about: 'A pod and its caller each have a flat and a qualified name.',
    envoy: during.sidecarOf(DB),
    steps: [[...during.writes(), ...['db', 'shop_db'].map((name) => entry('service-intentions', name, { Sources }))]],
  }
  return [
    pod,
    continued(
      pod,
      'name-migration-finished',
      'The flat names are gone, and their connections stay open.',
      new Deployed([DB, WEB], {}, migrating).writes(during),
      [allowWeb('shop_db')],
    ),
  ]
}

/** What the chart installs with the switches off: flat names, and no ACLs, so that calls are allowed by default. */
function flatNames(): Story[] {
  const web = { ...WEB, ports: [{ name: 'http', port: 80 }] }
  const deployed = new Deployed([web, API, DB], { qualifiedNames: false })
  const writes = [...deployed.writes(), entry('service-defaults', 'api', { Protocol: 'http' })]
  const pod = {
    name: 'flat-pod',
    about: 'A pod with a flat name has a TCP port, and may call all Services by default.',
    envoy: deployed.sidecarOf(DB),
    steps: [writes],
    defaultAllow: true,
  }
  const deny = [intentions('db', { web: 'deny' })]
  const ofConsul = continued(pod, 'flat-pod-from-consul', 'A deny reaches an Envoy that Consul started.', deny)
  const http = continued(pod, 'flat-pod-http', 'A pod with an HTTP port gets a deny for one path.', [
    intentions('api', { web: [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }] }),
  ])
  return [
    pod,
    continued(pod, 'flat-pod-deny', 'One caller is denied.', deny),
    { ...ofConsul, envoy: startedByConsul(pod.envoy) },
    { ...http, envoy: deployed.sidecarOf(API) },
  ]
}

function gateways(): Story[] {
  const backends = new Deployed([API])
  const gateway = (Kind: string, about: string, ...writes: readonly Write[]): Story => ({
    name: Kind,
    about,
    envoy: currentEnvoy(Kind),
    steps: [[...backends.writes(), register(Kind, '10.1.9.1', { Kind }), ...writes]],
  })
  const edge = {
    Service: 'api-gateway',
    Namespace: NAMESPACE,
    Name: 'edge',
    Listeners: [{ Name: 'https', Protocol: 'HTTPS', Port: 443, Hostname: 'shop.test', Certificates: ['shop'] }],
    Certificates: [{ Name: 'shop', AreFiles: true, Certificate: '/tls/tls.crt', PrivateKey: '/tls/tls.key' }],
  }
  const Target = { Service: 'shop_api', Record: backends.records[0]?.ID, Port: 8080, PortName: 'http' }
  const route = {
    ID: 'HTTPRoute/shop/items',
    Kind: 'HTTPRoute',
    Namespace: NAMESPACE,
    Name: 'items',
    Gateways: [{ Gateway: edge.Service, Listener: 'https' }],
    Rules: [{ Matches: [{ Path: { Type: 'prefix', Value: '/items' } }], Backends: [{ Target, Weight: 1 }] }],
  }
  return [
    gateway(
      'mesh-gateway',
      'A mesh gateway with a local service, a server and a remote datacenter.',
      register('consul', '10.1.8.1', { Port: 8300 }),
      ...federate(1),
      ...federate(2),
    ),
    gateway('api-gateway', 'A Gateway with an HTTPS listener and an HTTPRoute.', {
      type: 'gatewayApi',
      body: { PutGateways: [edge], PutRoutes: [route] },
    }),
    gateway(
      'ingress-gateway',
      'An ingress gateway with an HTTP listener.',
      entry('service-defaults', 'shop_api', { Protocol: 'http' }),
      entry('ingress-gateway', 'ingress-gateway', {
        Listeners: [{ Port: 8080, Protocol: 'http', Services: [{ Name: 'shop_api', Hosts: ['shop.test'] }] }],
      }),
    ),
    gateway(
      'terminating-gateway',
      'A terminating gateway that originates TLS to an external service.',
      register('billing', '198.51.100.1', { Port: 443 }),
      entry('terminating-gateway', 'terminating-gateway', {
        Services: [{ Name: 'billing', CAFile: '/tls/ca.crt', SNI: 'billing.test' }],
      }),
      allowWeb('billing'),
    ),
  ]
}

function machines(): Story[] {
  const sidecar = (name: string, address: string, Upstreams: readonly object[] = []) =>
    register(`${name}-sidecar-proxy`, address, {
      Kind: 'connect-proxy',
      Port: 21_000,
      Proxy: { DestinationServiceName: name, LocalServicePort: 8080, Upstreams },
    })
  const machine = {
    name: 'machine',
    about: 'A TCP service on a machine, with an explicit HTTP upstream. It allows a namespace, except for one service.',
    envoy: currentEnvoy('ledger-sidecar-proxy'),
    steps: [
      [
        sidecar('ledger', '10.0.0.1', [{ DestinationName: 'rates', LocalBindPort: 9000 }]),
        sidecar('rates', '10.0.0.2'),
        entry('service-defaults', 'rates', { Protocol: 'http' }),
        intentions('ledger', { 'shop_*': 'allow', shop_jobs: 'deny' }),
      ],
    ],
  }
  return [
    machine,
    {
      ...continued(
        machine,
        'machine-from-consul',
        'An Envoy that Consul started keeps its listeners and its source address.',
      ),
      envoy: startedByConsul(machine.envoy),
    },
  ]
}

export type GoldenScenario = Scenario & Pick<Story, 'about' | 'base'>

export const goldenScenarios = (): GoldenScenario[] =>
  [tcpCallees, httpCallees, callers, nameMigration, flatNames, gateways, machines]
    .flatMap((stories) => stories())
    .map(({ envoy, defaultAllow = false, ...story }) => ({
      ...story,
      defaultAllow,
      envoys: [envoy],
      bootstraps: [],
    }))
