/**
 * Parses the `consul.hashicorp.com/` pod annotations. Each is validated on read, so an invalid one fails admission with
 * its name and the expected format.
 *
 * Source: Consul's documentation of Kubernetes annotations and labels.
 */
import { kubernetesError } from '../errors.ts'

const PREFIX = 'consul.hashicorp.com/'

/** Keys of the annotations and labels that the injector writes. */
export const MARKS = {
  status: `${PREFIX}connect-inject-status`,
  managedBy: `${PREFIX}connect-inject-managed-by`,
  servicePort: `${PREFIX}connect-service-port`,
  transparentProxyStatus: `${PREFIX}transparent-proxy-status`,
  ipv6Status: `${PREFIX}transparent-proxy-ipv6-status`,
  exposedPaths: `${PREFIX}exposed-paths`,
} as const

/** Value of the managed-by label. Dashboards select pods by it. */
export const MANAGER = 'consul-k8s-endpoints-controller'
export const INJECTED = 'injected'
/** Label selector for injected pods. */
export const INJECTED_PODS = `${MARKS.status}=${INJECTED}`

/** Consul annotations that have no effect in Hanse, each with an explanation. */
const ALWAYS_THERE = 'the sidecar always starts before the application containers and stops after them'
const READY_TOGETHER = 'a pod is only ready while its sidecar is ready'
const METRICS_OPEN = 'metrics are served without TLS'
const WITHOUT_EFFECT: Readonly<Record<string, string>> = {
  'connect-service-default-port': 'callers specify the port',
  'consul-dns': '"hanse k8s dns" enables mesh DNS names for all pods',
  'consul-sidecar-access-log-enabled': 'enable access logs in the ProxyDefaults resource',
  'prometheus-ca-file': METRICS_OPEN,
  'prometheus-ca-path': METRICS_OPEN,
  'prometheus-cert-file': METRICS_OPEN,
  'prometheus-key-file': METRICS_OPEN,
  'proxy-config-map': 'configure proxies with the ProxyDefaults and ServiceDefaults resources',
  'sidecar-proxy-lifecycle-graceful-port': ALWAYS_THERE,
  'sidecar-proxy-lifecycle-graceful-shutdown-path': ALWAYS_THERE,
  'sidecar-proxy-lifecycle-graceful-startup-path': ALWAYS_THERE,
  'sidecar-proxy-lifecycle-shutdown-grace-period-seconds': ALWAYS_THERE,
  'sidecar-proxy-lifecycle-startup-grace-period-seconds': ALWAYS_THERE,
  'sidecar-proxy-liveness-failure-seconds': READY_TOGETHER,
  'sidecar-proxy-startup-failure-seconds': ALWAYS_THERE,
  'use-proxy-health-check': READY_TOGETHER,
}

/** Returns a warning for each annotation that has no effect. */
export const warningsAbout = (annotations: Readonly<Record<string, string>> | undefined): readonly string[] =>
  Object.entries(WITHOUT_EFFECT).flatMap(([name, instead]) => {
    const value = annotations?.[PREFIX + name] ?? ''
    return value === '' || FALSE.has(value) ? [] : [`annotation "${PREFIX}${name}" has no effect: ${instead}`]
  })

const TRUE = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const FALSE = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False'])
/** A Kubernetes quantity, such as `100m` or `64Mi`. */
const QUANTITY = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+|[EPTGMk]i?|Ki|[num])?$/

/** Typed accessors for an object's annotations. */
export class Annotations {
  readonly #values: Readonly<Record<string, string>>

  constructor(values: Readonly<Record<string, string>> | undefined) {
    this.#values = values ?? {}
  }

  /**
   * Returns the trimmed value; empty if the annotation is absent.
   * @param name - without the prefix
   */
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

  /** Splits a comma-separated list, dropping empty items. */
  words(name: string): readonly string[] {
    return this.text(name)
      .split(',')
      .flatMap((word) => (word.trim() === '' ? [] : [word.trim()]))
  }

  /**
   * Parses a comma-separated list of numbers.
   * @throws ANNOTATION_INVALID
   */
  numbers(name: string, what: string): readonly number[] {
    return this.words(name).map((word) => {
      if (!/^\d{1,10}$/.test(word)) throw wrong(name, word, `a comma-separated list of ${what}`)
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

  /** Returns the annotations whose names start with `name`, keyed by the rest of the name. */
  group(name: string): Readonly<Record<string, string>> {
    const prefix = PREFIX + name
    return Object.fromEntries(
      Object.entries(this.#values).flatMap(([key, value]) =>
        key.startsWith(prefix) ? [[key.slice(prefix.length), value]] : [],
      ),
    )
  }
}

/**
 * Creates the error for an invalid annotation.
 * @param form - the expected format
 */
export const wrong = (name: string, value: string, form: string): Error =>
  kubernetesError('ANNOTATION_INVALID', { name: PREFIX + name, value, form })
