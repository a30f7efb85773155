/**
 * Parses the `consul.hashicorp.com/` pod annotations. Each is validated on read, so an invalid annotation fails
 * admission with an error that gives the annotation's name and expected format.
 *
 * Source: Consul's documentation of Kubernetes annotations and labels.
 */
import { kubernetesError } from '../errors.ts'

const PREFIX = 'consul.hashicorp.com/'

export { PREFIX as ANNOTATION_PREFIX }

/** The pod annotation and namespace label that request injection. */
export const CONNECT_INJECT_KEY = `${PREFIX}connect-inject`

/** Keys of the annotations and labels that the injector writes. */
export const INJECTED_METADATA_KEYS = {
  status: `${PREFIX}connect-inject-status`,
  managedBy: `${PREFIX}connect-inject-managed-by`,
  servicePort: `${PREFIX}connect-service-port`,
  transparentProxyStatus: `${PREFIX}transparent-proxy-status`,
  ipv6Status: `${PREFIX}transparent-proxy-ipv6-status`,
  exposedPaths: `${PREFIX}exposed-paths`,
  listeners: `${PREFIX}pod-listeners`,
  /** `enabled` if the pod was injected with `global.enableConsulNamespaces`, and so logs in with a pod-bound token. */
  namespacesStatus: `${PREFIX}namespaces-status`,
  /** Always `0.6` on new pods. After a rollback, the controller of 0.6.0 registers a pod according to it. */
  defaultsStatus: `${PREFIX}defaults-status`,
} as const

/** Value of the managed-by label. Dashboards select pods by it. */
export const MANAGED_BY_LABEL_VALUE = 'consul-k8s-endpoints-controller'
export const INJECTED_STATUS = 'injected'
/** Label selector for injected pods. */
export const INJECTED_PODS_SELECTOR = `${INJECTED_METADATA_KEYS.status}=${INJECTED_STATUS}`

const TRUE = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const FALSE = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False'])
/** Whether a value is one of the spellings of true that Consul accepts. */
export const isTrueString = (value: string): boolean => TRUE.has(value)
/** Whether a value is one of the spellings of false that Consul accepts. */
export const isFalseString = (value: string): boolean => FALSE.has(value)
/** A Kubernetes quantity, such as `100m` or `64Mi`. */
const QUANTITY = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+|[EPTGMk]i?|Ki|[num])?$/

/** Typed accessors for an object's annotations. */
export class AnnotationReader {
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
    throw invalidAnnotationError(name, value, 'true or false')
  }

  /** @throws ANNOTATION_INVALID */
  int(name: string, otherwise: number, { min = 0, max = 65_535 } = {}): number {
    const value = this.text(name)
    if (value === '') return otherwise
    const number = /^\d+$/.test(value) ? Number(value) : -1
    if (number < min || number > max) throw invalidAnnotationError(name, value, `a number from ${min} to ${max}`)
    return number
  }

  /** Splits a comma-separated list, dropping empty items. */
  words(name: string): readonly string[] {
    return this.text(name)
      .split(',')
      .flatMap((word) => (word.trim() === '' ? [] : [word.trim()]))
  }

  /** Like `words`, but `\,` is a comma within an item. */
  escapedWords(name: string): readonly string[] {
    return this.text(name)
      .split(/(?<!\\),/)
      .flatMap((word) => (word.trim() === '' ? [] : [word.trim().replaceAll('\\,', ',')]))
  }

  /**
   * Parses a comma-separated list of numbers.
   * @throws ANNOTATION_INVALID
   */
  numbers(name: string, what: string, { min = 0, max = Number.POSITIVE_INFINITY } = {}): readonly number[] {
    return this.words(name).map((word) => {
      if (!/^\d{1,10}$/.test(word) || Number(word) < min || Number(word) > max)
        throw invalidAnnotationError(name, word, `a comma-separated list of ${what}`)
      return Number(word)
    })
  }

  /** @throws ANNOTATION_INVALID */
  quantity(name: string): string | undefined {
    const value = this.text(name)
    if (value === '') return undefined
    if (!QUANTITY.test(value)) throw invalidAnnotationError(name, value, 'a quantity, such as 100m or 64Mi')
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
      throw invalidAnnotationError(name, value, 'a JSON list of objects')
    }
    if (!Array.isArray(parsed) || parsed.some((each) => typeof each !== 'object' || each === null)) {
      throw invalidAnnotationError(name, value, 'a JSON list of objects')
    }
    return parsed
  }

  /** Returns the name and value of each annotation that has the prefix. */
  all(): readonly (readonly [string, string])[] {
    return Object.entries(this.group(''))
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
export const invalidAnnotationError = (name: string, value: string, form: string): Error =>
  kubernetesError('ANNOTATION_INVALID', { name: PREFIX + name, value, form })
