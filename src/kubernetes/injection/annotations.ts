/**
 * The annotations by which people say what a pod is in the mesh. Each is read with the form that it must have, so that a wrong one is
 * refused when the pod is written, with its name and the right form.
 *
 * Source: Consul's documentation of Kubernetes annotations and labels.
 */
import { kubernetesError } from '../errors.ts'

const PREFIX = 'consul.hashicorp.com/'

/** Names of annotations and labels that this program writes itself. */
export const MARKS = {
  status: `${PREFIX}connect-inject-status`,
  managedBy: `${PREFIX}connect-inject-managed-by`,
  servicePort: `${PREFIX}connect-service-port`,
  transparentProxyStatus: `${PREFIX}transparent-proxy-status`,
  ipv6Status: `${PREFIX}transparent-proxy-ipv6-status`,
  exposedPaths: `${PREFIX}exposed-paths`,
} as const

/** The value of the mark that says who keeps a pod in the catalog; dashboards select pods by it. */
export const MANAGER = 'consul-k8s-endpoints-controller'
export const INJECTED = 'injected'
/** Selects the pods that were injected, by their labels. */
export const INJECTED_PODS = `${MARKS.status}=${INJECTED}`

/** Annotations that Consul takes and that change nothing here, with what does. */
const ALWAYS_THERE = "a pod's proxy begins before its programs and ends after them"
const READY_TOGETHER = 'a pod is ready only while its proxy is'
const METRICS_OPEN = 'metrics are shown without TLS'
const WITHOUT_EFFECT: Readonly<Record<string, string>> = {
  'connect-service-default-port': 'callers name the port',
  'consul-dns': '"hanse k8s dns" lets all pods use the names of the mesh',
  'consul-sidecar-access-log-enabled': 'access logs are turned on in the ProxyDefaults resource',
  'prometheus-ca-file': METRICS_OPEN,
  'prometheus-ca-path': METRICS_OPEN,
  'prometheus-cert-file': METRICS_OPEN,
  'prometheus-key-file': METRICS_OPEN,
  'proxy-config-map': 'settings of proxies are in the resources ProxyDefaults and ServiceDefaults',
  'sidecar-proxy-lifecycle-graceful-port': ALWAYS_THERE,
  'sidecar-proxy-lifecycle-graceful-shutdown-path': ALWAYS_THERE,
  'sidecar-proxy-lifecycle-graceful-startup-path': ALWAYS_THERE,
  'sidecar-proxy-lifecycle-shutdown-grace-period-seconds': ALWAYS_THERE,
  'sidecar-proxy-lifecycle-startup-grace-period-seconds': ALWAYS_THERE,
  'sidecar-proxy-liveness-failure-seconds': READY_TOGETHER,
  'sidecar-proxy-startup-failure-seconds': ALWAYS_THERE,
  'use-proxy-health-check': READY_TOGETHER,
}

/** What to tell whoever wrote annotations that change nothing. */
export const warningsAbout = (annotations: Readonly<Record<string, string>> | undefined): readonly string[] =>
  Object.entries(WITHOUT_EFFECT).flatMap(([name, instead]) => {
    const value = annotations?.[PREFIX + name] ?? ''
    return value === '' || FALSE.has(value) ? [] : [`annotation "${PREFIX}${name}" has no effect: ${instead}`]
  })

const TRUE = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const FALSE = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False'])
/** A quantity of Kubernetes, such as `100m` or `64Mi`. */
const QUANTITY = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+|[EPTGMk]i?|Ki|[num])?$/

/** The annotations of one object, read one by one. */
export class Annotations {
  readonly #values: Readonly<Record<string, string>>

  constructor(values: Readonly<Record<string, string>> | undefined) {
    this.#values = values ?? {}
  }

  /** Empty where it is not there. @param name - without the prefix */
  text(name: string): string {
    return (this.#values[PREFIX + name] ?? '').trim()
  }

  /** @throws ANNOTATION_INVALID */
  bool(name: string, otherwise: boolean): boolean {
    const value = this.text(name)
    if (value === '') return otherwise
    if (TRUE.has(value)) return true
    if (FALSE.has(value)) return false
    throw wrong(name, value, 'true or false')
  }

  /** @throws ANNOTATION_INVALID */
  int(name: string, otherwise: number, { min = 0, max = 65_535 } = {}): number {
    const value = this.text(name)
    if (value === '') return otherwise
    const number = /^\d+$/.test(value) ? Number(value) : -1
    if (number < min || number > max) throw wrong(name, value, `a number from ${min} to ${max}`)
    return number
  }

  /** What stands between commas, without what is empty. */
  words(name: string): readonly string[] {
    return this.text(name)
      .split(',')
      .flatMap((word) => (word.trim() === '' ? [] : [word.trim()]))
  }

  /** Numbers between commas. @throws ANNOTATION_INVALID */
  numbers(name: string, what: string): readonly number[] {
    return this.words(name).map((word) => {
      if (!/^\d{1,10}$/.test(word)) throw wrong(name, word, `${what} with commas between`)
      return Number(word)
    })
  }

  /** @throws ANNOTATION_INVALID */
  quantity(name: string): string | undefined {
    const value = this.text(name)
    if (value === '') return undefined
    if (!QUANTITY.test(value)) throw wrong(name, value, 'a quantity, such as 100m or 64Mi')
    return value
  }

  /** A JSON list of objects. @throws ANNOTATION_INVALID */
  objects(name: string): readonly object[] {
    const value = this.text(name)
    if (value === '') return []
    let parsed: unknown
    try {
      parsed = JSON.parse(value)
    } catch {
      throw wrong(name, value, 'a JSON list of objects')
    }
    if (!Array.isArray(parsed) || parsed.some((each) => typeof each !== 'object' || each === null)) {
      throw wrong(name, value, 'a JSON list of objects')
    }
    return parsed
  }

  /** The annotations that begin with a text, by what follows it. */
  group(name: string): Readonly<Record<string, string>> {
    const prefix = PREFIX + name
    return Object.fromEntries(
      Object.entries(this.#values).flatMap(([key, value]) =>
        key.startsWith(prefix) ? [[key.slice(prefix.length), value]] : [],
      ),
    )
  }
}

/** The error about an annotation. @param form - what it must be */
export const wrong = (name: string, value: string, form: string): Error =>
  kubernetesError('ANNOTATION_INVALID', { name: PREFIX + name, value, form })
