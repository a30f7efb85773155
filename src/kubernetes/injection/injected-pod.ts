/**
 * Sidecar injection: adds the init container, the Envoy sidecar, and the labels and annotations to a pod. No I/O.
 *
 * Envoy runs as a native sidecar (a restartable init container): it starts before the application, stops after it, and
 * does not prevent a Job from completing. The volume with the pod's ACL token is not mounted in application containers.
 */

import { SHORTHAND, SIDECAR_PORTS } from '#base'
import { POD_HOOK_KEY } from '#mesh'
import { AnnotationReader, INJECTED_METADATA_KEYS, INJECTED_STATUS, MANAGED_BY_LABEL_VALUE } from './annotations.ts'
import { dnsRedirectionFlags } from './dns-redirection.ts'
import { buildEnvoyArguments } from './envoy-arguments.ts'
import { annotatedQuantities } from './injected-resources.ts'
import type { InjectionSettings } from './injection-settings.ts'
import { withRewrittenProbesAndHooks } from './kubelet-handlers.ts'
import { identityVariables, tracingVariables } from './pod-identity.ts'
import { type ExposedPath, type PodMeshOptions, type PodService, servicesWithDedicatedSidecar } from './pod-options.ts'
import { type Container, INIT_CONTAINER_NAME, type InjectablePod, isNativeSidecar } from './pods.ts'
import { DEFAULT_SIDECAR_UIDS, type SidecarUids } from './proxy-user.ts'
import { amountOf, type Resources } from './quantities.ts'
import { buildSidecarPostStartHook } from './startup.ts'
import { buildSidecarPreStopHook, extendedGracePeriod, planShutdown, withShutdownDelay } from './termination.ts'
import { upstreamEnvVars } from './upstream-annotation.ts'

export { INIT_CONTAINER_NAME }

/** The kubelet expands the variable for the init container, and the redirector for itself. */
export const CALLER_IP_FLAG = '-preserve-caller-ip=$(POD_IPS)'

const VOLUME = 'consul-connect-inject-data'
const DATA_DIR = '/consul/connect-inject'
/** A dedicated projected token for login, because many pods disable `automountServiceAccountToken`. */
const LOGIN_VOLUME_MOUNT = { name: 'consul-connect-inject-login', mountPath: '/consul/login', readOnly: true }
const LOGIN_TOKEN_TTL_SECONDS = 3_600
/**
 * File name of the ServiceAccount token for an additional service of a multi-service pod. The file is in the same
 * directory as the pod's main ServiceAccount token.
 */
const tokenFile = (index: number): string => `service-${index}`
/** Required in namespaces that enforce the restricted Pod Security Standard. */
const SECCOMP = { seccompProfile: { type: 'RuntimeDefault' } } as const

/** How the servers are reached from a pod. */
export interface PodServerConnection {
  readonly httpAddress: string
  readonly grpcAddress: string
  /** The CA certificate that verifies the servers; empty without TLS, or if the system's roots do. */
  readonly caPem: string
  /** The name in the certificates of external servers. */
  readonly tlsServerName?: string
  /** The auth method that pods log in with; empty without ACLs. */
  readonly authMethod: string
  /** The cluster IP of the DNS Service, if it is known. */
  readonly dnsAddress?: string | undefined
}

/** Returns the pod with the sidecar injected. */
export function injectSidecar(
  pod: InjectablePod,
  options: PodMeshOptions,
  settings: InjectionSettings,
  servers: PodServerConnection,
  users = DEFAULT_SIDECAR_UIDS,
): InjectablePod {
  const { metadata, spec } = pod
  const variables = upstreamEnvVars(options.upstreams)
  const applications = (containers: readonly Container[]) =>
    containers.map((container) =>
      withVariables(withRewrittenProbesAndHooks(container, options.rewrittenHandlers), variables),
    )
  const sidecars = servicesWithDedicatedSidecar(options).map((service, index) =>
    sidecar({ service, index, users }, pod, options, settings, servers),
  )
  const shutdown = planShutdown(pod, settings, options.hookKey)
  const own = [initContainer(pod, options, settings, servers, users), ...(settings.nativeSidecars ? sidecars : [])]
  const others = applications(spec.initContainers ?? [])
  const running = startsSidecarFirst(pod, options, settings) ? 0 : others.findIndex(isNativeSidecar)
  const [before, behind] = running < 0 ? [others, []] : [others.slice(0, running), others.slice(running)]
  return {
    ...pod,
    metadata: {
      ...metadata,
      annotations: { ...withoutStatus(metadata.annotations), ...injectedAnnotations(pod, options) },
      labels: {
        ...metadata.labels,
        [INJECTED_METADATA_KEYS.status]: INJECTED_STATUS,
        [INJECTED_METADATA_KEYS.managedBy]: MANAGED_BY_LABEL_VALUE,
      },
    },
    spec: {
      ...spec,
      ...extendedGracePeriod(pod, shutdown),
      ...addedPullSecrets(pod, settings),
      containers: [
        ...applications(spec.containers).map((container) => withShutdownDelay(container, shutdown)),
        // Without native sidecar support, run Envoy as a regular container. As an init container it would never exit,
        // so the application would never start.
        ...(settings.nativeSidecars ? [] : sidecars.map(({ restartPolicy: _, ...container }) => container)),
      ],
      // Native sidecars that the pod itself defines are in the mesh too, and their probes go through Envoy, so those
      // sidecars must start after Envoy.
      initContainers: [...before, ...own, ...behind],
      volumes: [...(spec.volumes ?? []), ...volumesFor(pod, options, servers)] as typeof spec.volumes,
    },
  }
}

/** The pod's pull secrets, followed by those for the injected images; nothing if the pod has them all. */
function addedPullSecrets({ spec }: InjectablePod, { imagePullSecrets }: InjectionSettings) {
  const own = spec.imagePullSecrets ?? []
  const missing = [...new Set(imagePullSecrets)].filter((name) => !own.some((each) => each.name === name))
  return missing.length > 0 && { imagePullSecrets: [...own, ...missing.map((name) => ({ name }))] }
}

/** Whether Envoy starts before the pod's own init containers, so that they can call the mesh. */
const startsSidecarFirst = (
  { metadata }: InjectablePod,
  options: PodMeshOptions,
  { sidecarFirst, nativeSidecars }: InjectionSettings,
): boolean =>
  new AnnotationReader(metadata.annotations).bool(
    'sidecar-proxy-before-init-containers',
    options.hasQualifiedNames || sidecarFirst,
  ) && nativeSidecars

const STATUS_KEYS: readonly string[] = [
  ...[INJECTED_METADATA_KEYS.transparentProxyStatus, INJECTED_METADATA_KEYS.ipv6Status],
  ...[INJECTED_METADATA_KEYS.exposedPaths, INJECTED_METADATA_KEYS.listeners, INJECTED_METADATA_KEYS.namespacesStatus],
]

/** Removes the status annotations of an earlier injection, in case the manifest was copied from a running pod. */
const withoutStatus = (annotations: Readonly<Record<string, string>> = {}) =>
  Object.fromEntries(Object.entries(annotations).filter(([key]) => !STATUS_KEYS.includes(key)))

/**
 * The additional services of a multi-service pod: all except the service named after the pod's ServiceAccount. Each
 * additional service logs in with a separate ServiceAccount. That account's token can only be mounted from a Secret,
 * which must have the same name as the account.
 */
const additionalServices = ({ spec }: InjectablePod, { services, sharesSidecar }: PodMeshOptions) =>
  services.length < 2 || sharesSidecar
    ? []
    : services.flatMap(({ name }, index) =>
        name === spec.serviceAccountName ? [] : [{ name, file: tokenFile(index) }],
      )

function volumesFor(
  pod: InjectablePod,
  options: PodMeshOptions,
  { authMethod }: PodServerConnection,
): readonly object[] {
  const { metadata } = pod
  const token = { serviceAccountToken: { path: 'token', expirationSeconds: LOGIN_TOKEN_TTL_SECONDS } }
  // Mark each token's Secret as optional, so that the pod can start without the Secret and log which token is missing.
  const further = additionalServices(pod, options).map(({ name, file }) => ({
    secret: { name, optional: true, items: [{ key: 'token', path: file }] },
  }))
  return [
    { name: VOLUME, emptyDir: { medium: 'Memory' } },
    ...(authMethod === '' ? [] : [{ name: LOGIN_VOLUME_MOUNT.name, projected: { sources: [token, ...further] } }]),
    ...new AnnotationReader(metadata.annotations).objects('consul-sidecar-user-volume'),
  ]
}

function injectedAnnotations({ metadata, spec }: InjectablePod, options: PodMeshOptions) {
  const { transparentProxy, listeners, metrics, hasQualifiedNames } = options
  const scraped = listeners.find(({ kind }) => kind === 'scrape')
  // With flat names, a pod names its default port, as in Consul. Only then does the controller of 0.6.0 try loopback.
  const first = hasQualifiedNames ? undefined : spec.containers.flatMap(({ ports }) => ports ?? [])[0]
  const port = metadata.annotations?.[INJECTED_METADATA_KEYS.servicePort] ?? first?.name ?? first?.containerPort
  return {
    [INJECTED_METADATA_KEYS.status]: INJECTED_STATUS,
    [INJECTED_METADATA_KEYS.defaultsStatus]: SHORTHAND,
    ...(hasQualifiedNames ? { [INJECTED_METADATA_KEYS.namespacesStatus]: 'enabled' } : {}),
    ...(transparentProxy ? { [INJECTED_METADATA_KEYS.transparentProxyStatus]: 'enabled' } : {}),
    ...(options.redirectsIPv6 ? { [INJECTED_METADATA_KEYS.ipv6Status]: 'enabled' } : {}),
    ...plaintextAccessAnnotations(options),
    ...(scraped ? { 'prometheus.io/port': String(scraped.listenerPort) } : {}),
    ...(port ? { [INJECTED_METADATA_KEYS.servicePort]: String(port) } : {}),
    ...(metrics.enabled
      ? {
          'prometheus.io/scrape': 'true',
          'prometheus.io/port': String(metrics.port),
          'prometheus.io/path': metrics.path,
          ...(metadata.annotations?.['prometheus.io/scheme'] === undefined ? {} : { 'prometheus.io/scheme': 'http' }),
        }
      : {}),
  }
}

/** The annotations from which the controller learns the sidecar's plaintext listeners. */
export const plaintextAccessAnnotations = ({
  exposedPaths,
  listeners,
}: Pick<PodMeshOptions, 'exposedPaths' | 'listeners'>) => ({
  ...(exposedPaths.length > 0
    ? { [INJECTED_METADATA_KEYS.exposedPaths]: JSON.stringify(exposedPaths.map(pathOf)) }
    : {}),
  ...(listeners.length > 0 ? { [INJECTED_METADATA_KEYS.listeners]: JSON.stringify(listeners) } : {}),
})

const pathOf = ({ path, port, listenerPort, protocol }: ExposedPath): object => ({
  ...{ path, port, listenerPort },
  ...(protocol === '' ? {} : { protocol }),
})

const withVariables = (container: Container, variables: readonly object[]): Container =>
  variables.length === 0 ? container : { ...container, env: [...(container.env ?? []), ...variables] }

/** Returns `base`, with the service name appended if the pod has several services. */
const named = (base: string, { name }: PodService, options: PodMeshOptions): string =>
  servicesWithDedicatedSidecar(options).length > 1 ? `${base}-${name}` : base

const bootstrapFile = (service: PodService, options: PodMeshOptions): string =>
  `${DATA_DIR}/${named('envoy-bootstrap', service, options)}.json`

function initContainer(
  pod: InjectablePod,
  options: PodMeshOptions,
  settings: InjectionSettings,
  { httpAddress, grpcAddress, caPem, tlsServerName, authMethod, dnsAddress }: PodServerConnection,
  users: SidecarUids,
): Container {
  const { image, imagePullPolicy, initResources, redirectorPort, nativeSidecars } = settings
  const { transparentProxy, excluded, exposedPaths, listeners, metrics } = options
  const services = servicesWithDedicatedSidecar(options)
  const { program } = metrics
  const fieldOf = (name: string, fieldPath: string) => ({ name, valueFrom: { fieldRef: { fieldPath } } })
  const isRedirected = transparentProxy && redirectorPort > 0
  // The init container runs with Envoy's GID. The files that the init container writes therefore belong to Envoy's
  // group, and no other group can read them.
  const user =
    transparentProxy && !isRedirected
      ? { runAsUser: 0, runAsNonRoot: false, capabilities: { drop: ['ALL'], add: ['NET_ADMIN'] } }
      : { runAsUser: users.init, runAsNonRoot: true, capabilities: { drop: ['ALL'] }, ...SECCOMP }
  const open = [
    ...excluded.inboundPorts,
    ...new Set([...exposedPaths, ...listeners].map(({ listenerPort }) => listenerPort)),
    ...services.map((_, index) => SIDECAR_PORTS.ready + index),
    ...(metrics.enabled ? [metrics.port] : []),
  ]
  return {
    name: INIT_CONTAINER_NAME,
    image,
    imagePullPolicy,
    command: [
      ...['hanse', 'k8s', 'pod-init', '-pod=$(POD_NAMESPACE)/$(POD_NAME)', '-pod-uid=$(POD_UID)', '-node=$(NODE_NAME)'],
      ...[
        `-http-addr=${httpAddress}`,
        `-grpc-addr=${grpcAddress}`,
        `-services=${services.length}`,
        `-folder=${DATA_DIR}`,
      ],
      ...(settings.cluster ? [`-cluster=${settings.cluster}`] : []),
      ...(tlsServerName ? [`-tls-server-name=${tlsServerName}`] : []),
      ...(authMethod === ''
        ? []
        : [
            ...[`-method=${authMethod}`, `-bearer-token-file=${LOGIN_VOLUME_MOUNT.mountPath}/token`],
            ...additionalServices(pod, options).map(
              ({ name, file }) => `-service-token-file=${name}=${LOGIN_VOLUME_MOUNT.mountPath}/${file}`,
            ),
          ]),
      ...(options.hasQualifiedNames ? ['-namespaced'] : []),
      // Serve the no-op lifecycle endpoints (such as `/graceful_shutdown`) only with native sidecars. Without native
      // sidecars, a Job must stop Envoy itself, and the no-op endpoint would wrongly report success.
      ...(nativeSidecars ? ['-answer-lifecycle'] : []),
      ...(metrics.enabled ? [`-prometheus-scrape-path=${metrics.path}`] : []),
      ...(program ? [`-prometheus-service-metrics-url=http://127.0.0.1:${program.port}${program.path}`] : []),
      ...(transparentProxy
        ? [
            ...(isRedirected ? [`-redirector=$(HOST_IP)`, `-redirector-port=${redirectorPort}`] : []),
            `-proxy-uid=${users.proxy}`,
            ...(options.redirectsIPv6 ? ['-ipv6=true'] : []),
            ...(options.hasQualifiedNames ? ['-syn-filter=true'] : []),
            ...(options.preservesCallerIP ? [CALLER_IP_FLAG] : []),
            ...(options.refusesUnavailableServices ? ['-refuse-unavailable=true'] : []),
            ...dnsRedirectionFlags(pod, options, settings, dnsAddress),
            ...open.map((port) => `-exclude-inbound-port=${port}`),
            ...excluded.outboundPorts.map((port) => `-exclude-outbound-port=${port}`),
            ...excluded.outboundCidrs.map((cidr) => `-exclude-outbound-cidr=${cidr}`),
            ...excluded.userIds.map((id) => `-exclude-uid=${id}`),
          ]
        : []),
    ],
    env: [
      fieldOf('POD_NAME', 'metadata.name'),
      fieldOf('POD_NAMESPACE', 'metadata.namespace'),
      fieldOf('POD_UID', 'metadata.uid'),
      fieldOf('NODE_NAME', 'spec.nodeName'),
      ...(isRedirected ? [fieldOf('HOST_IP', 'status.hostIP')] : []),
      ...(options.preservesCallerIP ? [fieldOf('POD_IPS', 'status.podIPs')] : []),
      ...(caPem === '' ? [] : [{ name: 'HANSE_CA_PEM', value: caPem }]),
      ...identityVariables(options.identity),
    ],
    resources: initResources as Resources,
    securityContext: { ...user, runAsGroup: users.proxy, allowPrivilegeEscalation: false },
    volumeMounts: [{ name: VOLUME, mountPath: DATA_DIR }, ...(authMethod === '' ? [] : [LOGIN_VOLUME_MOUNT])],
  }
}

function sidecar(
  { service, index, users }: { readonly service: PodService; readonly index: number; readonly users: SidecarUids },
  pod: InjectablePod,
  options: PodMeshOptions,
  settings: InjectionSettings,
  { authMethod }: PodServerConnection,
): Container {
  const { envoyImage, imagePullPolicy, concurrency, sidecarResources } = settings
  const annotations = new AnnotationReader(pod.metadata.annotations)
  const threads = annotations.int('consul-envoy-proxy-concurrency', concurrency, { max: 1_024 })
  const probe = { httpGet: { path: '/ready', port: SIDECAR_PORTS.ready + index }, timeoutSeconds: 2 }
  const flags = [
    ['--config-path', bootstrapFile(service, options)],
    ['--concurrency', String(threads)],
    ['--disable-hot-restart'],
    // Make Envoy signal downstream clients to close long-lived connections as soon as the configuration changes or the
    // pod terminates.
    ['--drain-strategy', 'immediate'],
  ]
  const userMounts = annotations.objects('consul-sidecar-user-volume-mount') as NonNullable<Container['volumeMounts']>
  // Envoy sends the ServiceAccount token to the servers, which log the pod in again if its ACL token is lost.
  const mountsLogin =
    authMethod !== '' && userMounts.every(({ mountPath }) => mountPath !== LOGIN_VOLUME_MOUNT.mountPath)
  const env = [
    ...(options.hookKey ? [{ name: POD_HOOK_KEY.variable, value: options.hookKey }] : []),
    ...tracingVariables(pod, options.identity),
  ]
  const postStart = buildSidecarPostStartHook(pod, index, settings)
  return {
    name: named('envoy-sidecar', service, options),
    image: envoyImage,
    imagePullPolicy,
    restartPolicy: 'Always',
    command: ['envoy', ...buildEnvoyArguments(flags, annotations)],
    ...(env.length > 0 && { env }),
    resources: resourcesOf(annotations, sidecarResources),
    lifecycle: {
      ...(postStart && { postStart }),
      preStop: buildSidecarPreStopHook(pod, index, settings, options.hookKey),
    },
    ...(!postStart && { startupProbe: { ...probe, periodSeconds: 1, failureThreshold: 600 } }),
    readinessProbe: { ...probe, periodSeconds: 10 },
    securityContext: {
      ...{ runAsUser: users.proxy, runAsGroup: users.proxy, runAsNonRoot: true, readOnlyRootFilesystem: true },
      ...{ allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] }, ...SECCOMP },
    },
    volumeMounts: [
      { name: VOLUME, mountPath: DATA_DIR, readOnly: true },
      ...(mountsLogin ? [LOGIN_VOLUME_MOUNT] : []),
      ...userMounts,
    ],
  }
}

/** The sidecar's resources: annotations override the Helm values. */
function resourcesOf(annotations: AnnotationReader, values: unknown): object {
  const given = (values ?? {}) as Resources
  const limits = { ...given.limits, ...annotatedQuantities(annotations, 'limit') }
  // Kubernetes rejects a pod whose request exceeds its limit.
  const capped = (amountOf(given.requests, 'cpu') ?? 0) > (amountOf(limits, 'cpu') ?? Number.POSITIVE_INFINITY) && {
    cpu: limits.cpu,
  }
  return { requests: { ...given.requests, ...capped, ...annotatedQuantities(annotations, 'request') }, limits }
}
