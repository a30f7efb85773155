/**
 * Checks bootstraps and xDS resources against the descriptors in each Envoy binary. A renamed field closes no connection.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { ENVOY, OLD_ENVOY, OLDEST_STARTED_ENVOY } from '../support/envoy.ts'
import { EnvoyApi } from '../support/envoy-api.ts'
import { rounds } from '../support/long.ts'
import { Choices } from '../xds-diff/choices.ts'
import { currentEnvoy } from '../xds-diff/envoys.ts'
import { playAll } from '../xds-diff/play.ts'
import { bootstrapOptions } from '../xds-diff/random-bootstrap.ts'
import type { Recording, Scenario } from '../xds-diff/scenario.ts'
import { generatedScenario, recordedScenarios } from '../xds-diff/scenarios.ts'
import { entry, intentions, register } from '../xds-golden/builders.ts'
import { EnvoyState } from '../xds-golden/envoy-state.ts'
import { goldenScenarios } from '../xds-golden/scenarios.ts'

/** To check other releases too, list their binaries in this variable, separated by colons. */
const BINARIES = new Set([ENVOY, OLDEST_STARTED_ENVOY, OLD_ENVOY, ...(process.env.HANSE_MORE_ENVOYS?.split(':') ?? [])])
const GOLDEN = goldenScenarios()

const CUSTOM_METHODS = 'work in progress envoy.config.core.v3.Http1ProtocolOptions.allow_custom_methods'
/** The user's own `envoy_tracing_json`. */
const TRACING = 'deprecated envoy.config.bootstrap.v3.Bootstrap.tracing'
/** These remain in filter chains that a change would drain, and for OpenTelemetry's buffer settings. */
const REPLACED = [
  'deprecated envoy.config.rbac.v3.Principal.metadata',
  'deprecated envoy.config.rbac.v3.Permission.metadata',
  'deprecated envoy.extensions.access_loggers.open_telemetry.v3.OpenTelemetryAccessLogConfig.common_config',
  'deprecated envoy.extensions.wasm.v3.PluginConfig.capability_restriction_config',
  'deprecated envoy.extensions.filters.http.ext_authz.v3.AuthorizationRequest.allowed_headers',
]

const Target = { URI: '127.0.0.1:9191' }
const extension = (name: string, Arguments: object) => ({
  Name: `builtin/${name}`,
  EnvoyVersion: '>= 1.36',
  Arguments: { ProxyType: 'connect-proxy', ListenerType: 'inbound', ...Arguments },
})
const otel = (Config: object) => extension('otel-access-logging', { Config: { GrpcService: { Target }, ...Config } })
const wasm = (capability: string) =>
  extension('wasm', {
    PluginConfig: {
      Configuration: 'text',
      VmConfig: { Code: { Local: { Filename: '/a.wasm' } } },
      CapabilityRestrictionConfiguration: { AllowedCapabilities: { [capability]: {} } },
    },
  })
const RENAMED = [otel({ FilterStateObjectsToLog: ['a'] }), wasm('proxy_log')]

const extend = (EnvoyExtensions: readonly object[]) => entry('proxy-defaults', 'global', { EnvoyExtensions })
function extended(name: string, extensions: readonly object[]): Scenario {
  const scenario = GOLDEN.find((each) => each.name === name)!
  return { ...scenario, name: `${name} with extensions`, steps: [[...scenario.steps[0]!, extend(extensions)]] }
}

const withEnvoy = (scenario: Scenario, settings: object): Scenario => ({
  ...scenario,
  envoys: scenario.envoys.map((each) => ({ ...each, ...settings })),
})

const EXTENDED = ['pod-tcp', 'pod-http'].map((name) => extended(name, RENAMED))
const OTHER_EXTENSIONS = [
  extension('http/localratelimit', { MaxTokens: 9, FillInterval: 1, FilterEnabled: 50, FilterEnforced: 50 }),
  extension('aws/lambda', { ARN: 'arn:aws:lambda:us-east-1:111111111111:function:a' }),
]
const JWT = { Providers: [{ Name: 'login', VerifyClaims: [{ Path: ['role'], Value: 'admin' }] }] }
const CLAIMS: Scenario = {
  name: 'JWT claims',
  defaultAllow: false,
  envoys: [...GOLDEN.find(({ name }) => name === 'pod-http')!.envoys, currentEnvoy('edge')],
  bootstraps: [],
  steps: [
    [
      ...GOLDEN.find(({ name }) => name === 'pod-http')!.steps[0]!,
      entry('jwt-provider', 'login', { Issuer: 'a', JSONWebKeySet: { Remote: { URI: 'http://127.0.0.1:9191' } } }),
      entry('service-defaults', 'shop_api', { Protocol: 'http' }),
      // The first becomes an RBAC principal, and the second a permission.
      intentions('shop_api', {
        shop_web: [{ Action: 'allow', JWT }],
        edge: [{ Action: 'allow', HTTP: { PathPrefix: '/items' }, JWT }],
      }),
      register('edge', '10.1.9.1', { Kind: 'api-gateway' }),
      entry('api-gateway', 'edge', { Listeners: [{ Name: 'http', Port: 8080, Protocol: 'http', Default: { JWT } }] }),
      entry('http-route', 'items', { Parents: [{ Name: 'edge' }], Rules: [{ Services: [{ Name: 'shop_api' }] }] }),
    ],
  ],
}
const choices = new Choices(1)
const STRICT: readonly Scenario[] = [
  ...GOLDEN,
  ...EXTENDED,
  CLAIMS,
  extended('caller', OTHER_EXTENSIONS),
  ...recordedScenarios(),
  { ...GOLDEN[0]!, name: 'bootstraps', bootstraps: Array.from({ length: 100 }, () => bootstrapOptions(choices)) },
]
/** Buffer settings have no working successor, and an Envoy that Consul started keeps its listeners as they are. */
const LENIENT: readonly Scenario[] = [
  extended('pod-tcp', [otel({ BufferSizeBytes: 100 })]),
  ...Array.from({ length: rounds(2, 20) }, (_, at) => generatedScenario(at + 1)),
]

function* warningsOf(api: EnvoyApi, recording: Recording): Generator<string> {
  const versions = new Set<string>()
  for (const [label, output] of recording) {
    if (typeof output === 'string') {
      const bootstrap = label.startsWith('start: bootstrap') && JSON.parse(output)
      if (bootstrap && !bootstrap.error) yield* api.warnings('envoy.config.bootstrap.v3.Bootstrap', bootstrap)
    } else if (versions.size < versions.add(output.version).size) yield* api.warnings(output.typeUrl, output.bytes)
  }
}

const versionOf = (binary: string) =>
  /\/(\d+\.\d+\.\d+)\//.exec(execFileSync(binary, ['--version'], { encoding: 'utf8' }))![1]!
const BUILDS = [
  ...[...BINARIES].map((binary) => ({ binary, version: versionOf(binary) })),
  // An Envoy that reports no version may be the oldest.
  { binary: OLD_ENVOY, version: '' },
]

for (const { binary, version } of BUILDS) {
  test(`Envoy ${version || 'of an unknown version'} gets no unknown field, and no deprecated one but those listed`, async () => {
    const api = new EnvoyApi(binary)
    const scenarios = [...STRICT, ...LENIENT]
    const recordings = await playAll(scenarios.map((each) => withEnvoy(each, { version, rejects: undefined })))
    /** Each warning, with a scenario that causes it. */
    const found = new Map<string, string>()
    for (const [at, scenario] of scenarios.entries()) {
      const allowed = version === '' || LENIENT.includes(scenario) ? [TRACING, ...REPLACED] : [TRACING]
      for (const warning of warningsOf(api, recordings[at]!))
        if (!allowed.includes(warning)) found.set(warning, scenario.name)
    }
    // docs/decisions/0052-http-fidelity.md says why this one stays. It needs a known version.
    assert.equal(found.delete(CUSTOM_METHODS), version !== '')
    // Later releases have finished the other fields that an older one marks so.
    const isFinished = (warning: string) => binary !== ENVOY && warning.startsWith('work in progress')
    assert.deepEqual(new Map([...found].filter(([warning]) => !isFinished(warning))), new Map())
  })
}

test('the check finds a deprecated field and a deprecated enum value, also inside an Any', () => {
  const type = 'type.googleapis.com/envoy.config.route.v3.WeightedCluster'
  const cluster = { typed_extension_protocol_options: { own: { '@type': type, total_weight: 1 } } }
  const api = new EnvoyApi(ENVOY)
  assert.deepEqual(
    [...api.warnings('envoy.config.cluster.v3.Cluster', cluster)],
    ['deprecated envoy.config.route.v3.WeightedCluster.total_weight'],
  )
  assert.deepEqual(
    [...api.warnings('envoy.config.core.v3.ConfigSource', { resource_api_version: 'V2' })],
    ['deprecated envoy.config.core.v3.ConfigSource.resource_api_version = V2'],
  )
})

test("moving Wasm's capabilities drains no TCP chain, but changing them does", async () => {
  const scenario = EXTENDED[0]!
  // Envoy 1.39 gets the field that every Envoy got from 0.6.0.
  const envoy = new EnvoyState()
  envoy.replay((await playAll([withEnvoy(scenario, { version: '1.39.0' })]))[0]!, 0)
  const versions = Object.fromEntries([...envoy.fingerprints].map(([key, { version }]) => [key, version]))
  const steps = [...scenario.steps, [], [extend([RENAMED[0]!, wasm('proxy_get_log_level')])]]
  const [recording] = await playAll([withEnvoy({ ...scenario, steps }, { resumes: { step: 1, versions } })])
  const drainsIn = (step: number) => envoy.replay(recording!, step).filter((each) => / Listener /.test(each))
  assert.deepEqual(drainsIn(1), [])
  assert.notDeepEqual(drainsIn(2), [])
})
