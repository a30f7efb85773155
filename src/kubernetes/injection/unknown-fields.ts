/**
 * Warns about the fields of a probe or hook that injection has rewritten without knowing them. A newer Kubernetes may
 * give them a meaning that Envoy does not reproduce. No I/O.
 */
import { isDeepStrictEqual } from 'node:util'
import { containersOf } from './injected-resources.ts'
import { type Container, HOOK_KINDS, type InjectablePod, PROBE_KINDS } from './pods.ts'

/** For each field: its own fields, its values, or true for any value. */
interface KnownFields {
  readonly [field: string]: KnownFields | readonly string[] | true
}

/** The fields of probes and hooks. test/kube/newest-kubernetes.test.ts compares them with an API server's schema. */
export const KNOWN_HANDLER_FIELDS: KnownFields = {
  exec: { command: true },
  grpc: { port: true, service: true, mode: ['Plaintext', 'TLS'] },
  httpGet: {
    host: true,
    port: true,
    path: true,
    httpHeaders: true,
    scheme: ['HTTP', 'HTTPS'],
    protocol: ['HTTP1', 'HTTP2'],
  },
  sleep: { seconds: true },
  tcpSocket: { host: true, port: true },
  initialDelaySeconds: true,
  periodSeconds: true,
  timeoutSeconds: true,
  successThreshold: true,
  failureThreshold: true,
  terminationGracePeriodSeconds: true,
}

function unknownFields(value: unknown, known: KnownFields[string] | undefined, path: string): string[] {
  if (known === true || value === null || value === undefined) return []
  if (known === undefined) return [path]
  if (Array.isArray(known)) return known.includes(value) ? [] : [`${path}: ${JSON.stringify(value)}`]
  const fields = new Map(Object.entries(known))
  return Object.entries(value).flatMap(([field, inner]) => unknownFields(inner, fields.get(field), `${path}.${field}`))
}

const handlersOf = (container: Container | undefined) =>
  new Map([
    ...PROBE_KINDS.map((kind) => [kind, container?.[kind]] as const),
    ...HOOK_KINDS.map((kind) => [kind, container?.lifecycle?.[kind]] as const),
  ])

/** Compares a pod before and after injection. */
export function unknownFieldWarnings(written: InjectablePod, injected: InjectablePod): string[] {
  const after = new Map(containersOf(injected).map((container) => [container.name, container]))
  return containersOf(written).flatMap((container) => {
    const rewritten = handlersOf(after.get(container.name))
    return [...handlersOf(container)]
      .filter(([kind, handler]) => !isDeepStrictEqual(handler, rewritten.get(kind)))
      .flatMap(([kind, handler]) => unknownFields(handler, KNOWN_HANDLER_FIELDS, kind))
      .map(
        (field) =>
          `container "${container.name}" has ${field}, which injection rewrites without knowing it, so it may not work: remove it, or upgrade Hanse`,
      )
  })
}
