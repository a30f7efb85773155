/**
 * Reads the workloads of a rendered chart, including the API gateway that the controller gets as a template.
 */
import assert from 'node:assert/strict'
import { merged } from './installation.ts'
import { render } from './rendering.ts'

type Tree = Readonly<Record<string, unknown>>
type Texts = Readonly<Record<string, string>>

interface Metadata {
  readonly name: string
  readonly labels: Texts
  readonly annotations?: Texts
}

/** A port of a container or a Service. */
export interface Port {
  readonly name?: string
  readonly protocol?: string
  readonly containerPort?: number
  readonly port?: number
  readonly targetPort?: number | string
}

interface Container {
  readonly ports?: readonly Port[]
  readonly command?: readonly string[]
  readonly args?: readonly string[]
  readonly [field: string]: unknown
}

/** A rendered object, with the fields that tests read. */
export interface Manifest {
  readonly kind: string
  readonly metadata: Metadata
  readonly data?: Texts
  readonly spec: {
    readonly replicas?: number
    readonly selector?: object
    readonly ports?: readonly Port[]
    readonly template: {
      readonly metadata: Metadata
      readonly spec: { readonly containers: readonly [Container]; readonly [field: string]: unknown }
    }
    readonly [field: string]: unknown
  }
}

const enabled = { enabled: true }
const ALL_WORKLOADS = {
  global: { name: 'consul' },
  ...{ meshGateway: enabled, ingressGateways: enabled, terminatingGateways: enabled },
  connectInject: { ...enabled, cni: enabled, apiGateway: enabled },
}

/** The components that are gateways. */
export const GATEWAYS = ['mesh-gateway', 'ingress-gateway', 'terminating-gateway', 'api-gateway']

/** Values that set `section` for each kind of gateway. */
export const forGateways = (section: object): object => ({
  meshGateway: section,
  ingressGateways: { defaults: section },
  terminatingGateways: { defaults: section },
  connectInject: { apiGateway: { managedGatewayClass: section } },
})

/** The controller's settings in `further.json`. */
export const furtherSettings = (objects: readonly Pick<Manifest, 'data'>[]) =>
  JSON.parse(objects.find(({ data }) => data?.['further.json'])?.data?.['further.json'] ?? 'null')

/** Renders the chart with all workloads and these values. */
export async function renderAll(...values: readonly object[]): Promise<readonly Manifest[]> {
  const all = values.reduce<Tree>((sum, each) => merged(sum, each as Tree), ALL_WORKLOADS)
  const objects = (await render(all, ['--kube-version=1.34.0'])) as readonly Manifest[]
  const installed = objects.filter(({ metadata }) => metadata.annotations?.['helm.sh/hook'] === undefined)
  return [...installed, ...furtherSettings(objects).apiGateways.manifests]
}

/** A component's object of one of the kinds; by default its workload. */
export const findOf = (objects: readonly Manifest[], component: string, kinds = /^(?:Deployment|\w+Set)$/) =>
  objects.find(({ kind, metadata }) => kinds.test(kind) && metadata.labels?.['component'] === component)

/** A component's pod template. */
export function podOf(objects: readonly Manifest[], component: string): Manifest['spec']['template'] {
  const workload = findOf(objects, component)
  assert.ok(workload, `no workload of ${component}`)
  return workload.spec.template
}

/** Whether labels have all the entries of a selector. */
export const isSelected = (labels: Texts, selector: object): boolean =>
  Object.entries(selector).every(([key, value]) => labels[key] === value)
