/**
 * The scenarios to compare: those recorded from Consul, and one random mesh with every kind of proxy for each seed.
 */
import { readdirSync } from 'node:fs'
import { basename } from 'node:path'
import { shuffled } from '#base'
import { RegisterRequest } from '#codec'
import { ENVOY_PROFILES, ENVOY_VERSIONS } from '#mesh'
import { agentRegistration, readScenario, SCENARIOS } from '../../src/xds/testing/scenario-fixture.ts'
import { RandomEntries } from '../compat/random-entries.ts'
import { Choices, EXTERNAL, PROTOCOLS, SERVICES } from './choices.ts'
import { currentEnvoy, startedByConsul } from './envoys.ts'
import { bootstrapOptions } from './random-bootstrap.ts'
import { gateway, instance, registration, sidecar } from './random-catalog.ts'
import * as config from './random-config.ts'
import {
  kubernetesGateway,
  kubernetesRoute,
  kubernetesService,
  namespacePolicy,
  serviceExport,
} from './random-kubernetes.ts'
import { DATACENTERS, type EnvoySettings, type Scenario, type Write } from './scenario.ts'

const GATEWAYS = {
  ingress: 'ingress-gateway',
  api: 'api-gateway',
  edge: 'api-gateway',
  terminating: 'terminating-gateway',
}
const PORTS = {
  ingress: [8000, 8001],
  api: [8000, 8001, 8002],
  upstreams: [],
  exposed: 20_300,
  outbound: 15_001,
  application: 8080,
}
const WRITE_TYPES: Readonly<Record<string, Write['type']>> = {
  'PUT /v1/config': 'entry',
  'PUT /v1/catalog/register': 'register',
  'POST /v1/query': 'query',
}

const writes = (type: Write['type'], bodies: readonly object[], at?: string): Write[] =>
  bodies.map((body) => ({ type, body, at }))

export const recordedScenarios = (): Scenario[] =>
  readdirSync(SCENARIOS).flatMap((file) => (file.endsWith('.json') ? recordedScenario(basename(file, '.json')) : []))

function recordedScenario(name: string): Scenario {
  const { inputs, proxy, acl_default_policy } = readScenario(name)
  const step = inputs.map(({ api, at, body }): Write => {
    const type = WRITE_TYPES[api]
    return type
      ? { type, at, body }
      : { type: 'register', at, body: RegisterRequest.toJson(agentRegistration(body)) as object }
  })
  for (const at of new Set(inputs.map(({ at = 'dc1' }) => at))) step.push({ type: 'federationState', at, body: {} })
  const id = /-proxy-id (\S+)/.exec(proxy)?.[1] ?? ''
  const envoys = [currentEnvoy(id)]
  return { name, defaultAllow: acl_default_policy !== 'deny', steps: [step], envoys, bootstraps: [] }
}

/** Returns a scenario as it runs after a takeover, with the Envoys that Consul started. */
export const afterTakeover = (scenario: Scenario): Scenario => ({
  ...scenario,
  name: `${scenario.name} (takeover)`,
  envoys: scenario.envoys.map(startedByConsul),
})

/** Returns a scenario once for each supported combination of an Envoy version and a bootstrap. */
export const withEachProfile = (scenario: Scenario): Scenario[] =>
  ENVOY_PROFILES.map(({ name, build: { version, stableListeners } }) => ({
    ...scenario,
    name: `${scenario.name} (${name})`,
    envoys: scenario.envoys.map((each) => ({ ...(stableListeners ? each : startedByConsul(each)), version })),
  }))

export function generatedScenario(seed: number): Scenario {
  const c = new Choices(seed)
  const protocol = c.pick('tcp', 'http', 'http', 'http', c.pick(...PROTOCOLS))
  const hasKubernetes = !c.oneIn(4)
  const pods = [1, c.pick(1, 2), 2, 3].map((count, at) => ({
    name: `pod${at}`,
    services: shuffled(SERVICES, c.random).slice(0, count),
    isTransparent: at === seed % 4,
  }))
  const register = (some: typeof pods) =>
    writes(
      'register',
      some.flatMap(({ name, services, isTransparent }) => sidecar(c, name, services, isTransparent)),
    )
  const setup = [
    ...writes('entry', entries(c, protocol)),
    ...writes('query', [{ Name: 'query', Service: { Service: c.pick('pay', 'wiki'), Connect: true } }]),
    ...writes(
      'register',
      Object.entries(GATEWAYS).map(([name, kind]) => gateway(c, kind, name)),
    ),
    ...register(pods),
    ...DATACENTERS.flatMap((at) => datacenter(c, at, hasKubernetes)),
    ...writes('gatewayApi', [
      { PutGateways: [kubernetesGateway(c)] },
      ...c.some(6, (at) => ({ PutRoutes: [kubernetesRoute(c, `route${at}`)] })),
    ]),
    ...writes(
      'namespacePolicy',
      c.subset(['default', 'bank']).map((name) => ({ Policy: namespacePolicy(c, name) })),
    ),
    ...writes('trust', c.subset([trustRecord(c)])),
    ...(c.oneIn(4) ? edgeCases(c) : []),
    ...writes('storedEntry', c.subset(config.unvalidatedEntries(c), 10)),
  ]
  const swapServices = () => register(c.subset(pods).map((pod) => ({ ...pod, services: pod.services.toReversed() })))
  const change = () =>
    (protocol === 'tcp' ? c.pick(newDeny, changeToHttp) : c.pick(newDeny, swapServices, otherChange, otherChange))(c)
  const tracing = c.maybe({
    collector: { host: c.pick('10.7.0.1', 'collector.test'), port: 4317 },
    samplingPercent: 10,
  })
  return {
    name: `seed-${seed}`,
    defaultAllow: !c.oneIn(3),
    telemetry: c.maybe({ accessLogs: c.oneIn(2), tracing }),
    steps: [setup, change(), change()],
    overlaps: c.oneIn(2),
    envoys: [...pods.map(({ name }) => `${name}-0`), ...Object.keys(GATEWAYS), 'mesh-0'].map((id) => envoy(c, id)),
    bootstraps: c.some(10, () => bootstrapOptions(c)),
  }
}

function newDeny(c: Choices): Write[] {
  const Sources = [{ Name: c.pick('*', '*', c.service()), Datacenter: c.maybe('dc2', 4), Action: 'deny' }]
  return writes(
    'entry',
    c.subset([...SERVICES, ...EXTERNAL, '*']).map((Name) => ({ Kind: 'service-intentions', Name, Sources })),
  )
}

const changeToHttp = (c: Choices): Write[] =>
  writes(
    'entry',
    c
      .subset([...SERVICES, 'pay'])
      .flatMap((name) => [config.serviceDefaults(c, name, 'http'), ...c.subset([config.intentions(c, name, true)])]),
  )

const otherChange = (c: Choices): Write[] =>
  c.pick(
    writes('register', [instance(c, c.service(), 0), gateway(c, 'mesh-gateway', 'mesh', 'mesh-1')]),
    writes('entry', [config.serviceDefaults(c, c.service(), c.pick(...PROTOCOLS)), config.resolver(c, c.service())]),
    writes('storedEntry', c.subset(config.unvalidatedEntries(c))),
    writes('trust', [trustRecord(c)]),
  )

function entries(c: Choices, protocol: string): object[] {
  const isL7 = protocol !== 'tcp'
  const routed = isL7 ? SERVICES : []
  return [
    config.mesh(c),
    config.proxyDefaults(c, protocol),
    ...['login0', 'login1'].map((name) => config.jwtProvider(c, name)),
    ...SERVICES.filter(() => !c.oneIn(4)).map((name) => config.serviceDefaults(c, name, c.oneIn(20) ? '' : protocol)),
    ...config.terminatingGateway(c, protocol),
    ...c.subset([...SERVICES, 'pay']).map((name) => config.resolver(c, name)),
    ...c.subset(routed).map((name) => config.splitter(c, name)),
    ...c.subset(routed).map((name) => config.router(c, name)),
    ...c.subset([...SERVICES, ...EXTERNAL]).map((name) => config.intentions(c, name, isL7)),
    ...c.subset(['*', 'bank_*']).map((name) => config.intentions(c, name, false)),
    config.ingressGateway(c, protocol),
    ...config.apiGateway(c),
  ]
}

/** A datacenter's instances, mesh gateways and Kubernetes Services. */
function datacenter(c: Choices, at: string, hasKubernetes: boolean): Write[] {
  const isLocal = at === 'dc1'
  const Services = isLocal ? SERVICES : c.subset(SERVICES, 3)
  const known = hasKubernetes ? Services.filter(() => !c.oneIn(5)) : []
  const records = known.map((name) => kubernetesService(c, name))
  const exported = c.subset(known, isLocal ? 2 : 1).map((name) => serviceExport(c, name))
  const registrations = [
    ...[...Services, 'pay'].flatMap((name) => c.some(2, (index) => instance(c, name, index))),
    ...(isLocal || !c.oneIn(6) ? c.some(3, (index) => gateway(c, 'mesh-gateway', 'mesh', `mesh-${index}`)) : []),
  ]
  const shared = [
    ...writes('register', registrations, at),
    ...writes('federationState', [{ Services, records, exported }], at),
  ]
  if (!isLocal) return shared
  return [
    ...shared,
    ...writes(
      'register',
      c.some(2, (index) => registration(c, { ID: 'consul', Service: 'consul', Port: 8300 }, `server${index}`)),
    ),
    ...writes('services', [
      { Put: [...records, ...c.subset(known, 5).map((name) => kubernetesService(c, name, `${name}-alias`))] },
    ]),
    ...writes('exports', [{ Settings: { Enabled: !c.oneIn(4) }, Put: exported }]),
  ]
}

function edgeCases(c: Choices): Write[] {
  const random = new RandomEntries(c.random, PORTS)
  return [
    ...writes(
      'entry',
      c.some(30, () => random.entry()),
    ),
    ...writes(
      'register',
      c.some(4, () => ({ Node: 'a3', Address: '10.0.0.3', Service: random.instance() })),
    ),
  ]
}

const trustRecord = (c: Choices) => ({
  Primary: 'dc1',
  IssuerBinding: c.pick('', 'enforced', 'enforced'),
  Members: DATACENTERS.map((Datacenter) => ({
    Datacenter,
    ID: Datacenter,
    Status: Datacenter !== 'dc1' && c.oneIn(3) ? 'removed' : 'active',
    Issuers: c
      .some(3, (at) => ({ Datacenter, Subject: `CN=${Datacenter}-${at}`, CertPEM: `issuer ${at} of ${Datacenter}` }))
      .slice(1),
  })),
})

function envoy(c: Choices, id: string): EnvoySettings {
  const config = { envoy_traffic_reports: c.oneIn(2) }
  const settings = {
    ...currentEnvoy(id, { config, linux: c.pick('', '3.0', '6.15'), ipv6Only: c.oneIn(6) }),
    version: c.pick(...ENVOY_VERSIONS, ...ENVOY_VERSIONS.slice(0, 2), '1.35.0', ''),
    tls: c.oneIn(4) ? 'OpenSSL' : 'BoringSSL',
    reconnects: c.oneIn(6),
    rejects: c.maybe(['Listener', ...c.subset(['Cluster', 'RouteConfiguration', 'Secret'], 3)], 4),
  }
  return c.oneIn(3) ? startedByConsul(settings) : settings
}
