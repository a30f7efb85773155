/**
 * The conformance suites: how each one is started, and how its results are read.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { HANSE_VERSION } from '#base'

export interface Result {
  readonly name: string
  readonly isPassed: boolean
}

export interface Suite {
  /** Also the name of the directory for its report and its log. */
  readonly name: string
  /** The environment variable that holds the path of the test binary. */
  readonly program: string
  /** The cluster to run in. The suites do not remove their base resources, so each has a cluster to itself. */
  readonly context: string
  /** The tests of the short form. */
  readonly short: readonly string[]
  /**
   * The arguments that run these tests, or all tests if the list is empty.
   *
   * @param usableAddress - a free address that the load balancer of the suite's cluster can assign, if one is known
   */
  args(tests: readonly string[], usableAddress: string | undefined): readonly string[]
  /** The results of the tests that ran. */
  results(log: string, folder: string): readonly Result[]
}

const IMPLEMENTATION = ['-organization=hanse', '-project=hanse', `-version=${HANSE_VERSION}`]

/** The suite reads mesh features only from an XMesh resource, which Hanse does not have. */
const MESH_FEATURES = [
  'Mesh',
  'HTTPRoute',
  'MeshClusterIPMatching',
  'MeshConsumerRoute',
  'MeshHTTPRouteBackendRequestHeaderModification',
  'MeshHTTPRouteNamedRouteRule',
  'MeshHTTPRouteQueryParamMatching',
  'MeshHTTPRouteRedirectPath',
  'MeshHTTPRouteRedirectPort',
  'MeshHTTPRouteRewritePath',
  'MeshHTTPRouteSchemeRedirect',
  // Seven mesh tests run only if these gateway features are named too.
  'HTTPRoute303RedirectStatusCode',
  'HTTPRoute307RedirectStatusCode',
  'HTTPRoute308RedirectStatusCode',
  'HTTPRouteParentRefPort',
  'HTTPRouteResponseHeaderModification',
]

const gatewayApiArgs = (profiles: string, tests: readonly string[]): string[] => [
  '-gateway-class=consul',
  `-conformance-profiles=${profiles}`,
  '-cleanup-base-resources=false',
  // In parallel, the tests create more Gateways than one node can schedule, and each test waits for all of them.
  '-disable-parallel-tests',
  '-report-output=report.yaml',
  ...IMPLEMENTATION,
  // The suite writes no report without these two.
  '-url=https://hanse.invalid',
  '-contact=hanse',
  `-tests=${tests.join()}`,
]

const gatewayApiResults = (log: string): Result[] =>
  [...log.matchAll(/--- (PASS|FAIL): TestConformance\/([^/ ]+) /g)].map(([, state, name = '']) => ({
    name,
    isPassed: state === 'PASS',
  }))

/** The fields of Ginkgo's JSON report that are read here. */
interface SpecReport {
  readonly ContainerHierarchyTexts: readonly string[] | null
  readonly LeafNodeType: string
  readonly LeafNodeText: string
  readonly State: string
}

function ginkgoResults(_: string, folder: string): Result[] {
  const file = join(folder, 'ginkgo.json')
  if (!existsSync(file)) return []
  const [{ SpecReports: specs }]: [{ SpecReports: SpecReport[] }] = JSON.parse(readFileSync(file, 'utf8'))
  return specs
    .filter(({ LeafNodeType, State }) => LeafNodeType === 'It' && State !== 'skipped')
    .map(({ ContainerHierarchyTexts, LeafNodeText, State }) => ({
      name: [...(ContainerHierarchyTexts ?? []), LeafNodeText].join(' ').trim(),
      isPassed: State === 'passed',
    }))
}

export const SUITES: readonly Suite[] = [
  {
    name: 'mcs',
    program: 'HANSE_MCS_SUITE',
    context: 'dc1',
    short: ['should only access the exporting cluster', 'should expose the union of the constituent service ports'],
    args: (tests) => [
      '-contexts=dc1,dc2',
      '-ginkgo.v',
      '-ginkgo.no-color',
      '-ginkgo.json-report=ginkgo.json',
      ...IMPLEMENTATION,
      ...tests.map((text) => `-ginkgo.focus=${text}`),
    ],
    results: ginkgoResults,
  },
  {
    name: 'mesh',
    program: 'HANSE_GATEWAY_SUITE',
    context: 'dc2',
    short: ['MeshBasic', 'MeshConsumerRoute', 'MeshHTTPRouteMatching', 'MeshHTTPRouteWeight'],
    args: (tests) => [...gatewayApiArgs('MESH-HTTP', tests), `-supported-features=${MESH_FEATURES.join()}`],
    results: gatewayApiResults,
  },
  {
    // Without -supported-features, the suite tests the features that the GatewayClass's status claims.
    name: 'gateway',
    program: 'HANSE_GATEWAY_SUITE',
    context: 'dc1',
    short: [
      'BackendTLSPolicy',
      'GRPCExactMethodMatching',
      'HTTPRouteHTTPSListener',
      'HTTPRouteMatching',
      'HTTPRoutePartiallyInvalidViaInvalidReferenceGrant',
      'HTTPRouteRewritePath',
      'TLSRouteMixedTerminationSameNamespace',
    ],
    args: (tests, usableAddress) => [
      ...gatewayApiArgs('GATEWAY-HTTP,GATEWAY-GRPC,GATEWAY-TLS,GATEWAY-TCP', tests),
      usableAddress === undefined ? '-skip-tests=GatewayStaticAddresses' : `-usable-address=${usableAddress}`,
      '-unusable-address=192.0.2.1',
    ],
    results: gatewayApiResults,
  },
]
