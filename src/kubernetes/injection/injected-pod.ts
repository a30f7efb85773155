/**
 * A pod with what makes it a member of the mesh: a container that prepares it, Envoy beside its programs, and marks by which others
 * find it. Pure.
 *
 * Envoy is an init container that keeps running: it is there before the programs begin, stays until they have ended, and does
 * not keep a Job from ending. Programs see nothing of the volume that holds the pod's token.
 */
import { Annotations, INJECTED, MANAGER, MARKS } from './annotations.ts'
import type { InjectionSettings } from './injection-settings.ts'
import type { ExposedPath, PodOptions, PodService } from './pod-options.ts'
import { type Container, type InjectablePod, keepsRunning, type Probe } from './pods.ts'
import { upstreamVariables } from './upstream-annotation.ts'

/** Ports of a pod's sidecars; a second service has the next one of each. */
export const SIDECAR_PORTS = { public: 20_000, admin: 19_000, ready: 20_600, outbound: 15_001 } as const
/** Envoy's user, whose connections are not redirected. */
export const PROXY_USER = 5995
/** The user of the init container where it needs no privileges. */
const INIT_USER = 5996
/** The container that prepares a pod. */
export const INIT_CONTAINER = 'consul-connect-inject-init'
const VOLUME = 'consul-connect-inject-data'
const FOLDER = '/consul/connect-inject'
/** What the pod logs in with: a token of its own, because many pods are given none for Kubernetes. */
const LOGIN = { name: 'consul-connect-inject-login', mountPath: '/consul/login', readOnly: true }
const LOGIN_SECONDS = 3_600
/** Where the tokens of further services are, beside the pod's own. */
const tokenFile = (index: number): string => `service-${index}`
/** Namespaces with the strictest standard of Kubernetes take no pod without it. */
const SECCOMP = { seccompProfile: { type: 'RuntimeDefault' } } as const

/** How the servers are reached from a pod. */
export interface ServersForPods {
  readonly httpAddress: string
  readonly grpcAddress: string
  /** Empty without TLS. */
  readonly caPem: string
  /** The auth method that pods log in with; empty without access control. */
  readonly authMethod: string
}

/** The pod as Kubernetes is to store it. */
export function injectedPod(
  pod: InjectablePod,
  options: PodOptions,
  settings: InjectionSettings,
  servers: ServersForPods,
): InjectablePod {
  const { metadata, spec } = pod
  const variables = upstreamVariables(options.upstreams)
  const programs = (containers: readonly Container[]) =>
    containers.map((container) => withVariables(withProbes(container, options), variables))
  const sidecars = options.services.map((service, index) => sidecar(service, index, pod, options, settings))
  const own = [initContainer(pod, options, settings, servers), ...(settings.nativeSidecars ? sidecars : [])]
  const others = programs(spec.initContainers ?? [])
  const running = others.findIndex(keepsRunning)
  const [before, behind] = running < 0 ? [others, []] : [others.slice(0, running), others.slice(running)]
  return {
    ...pod,
    metadata: {
      ...metadata,
      annotations: { ...metadata.annotations, ...marksOf(pod, options) },
      labels: { ...metadata.labels, [MARKS.status]: INJECTED, [MARKS.managedBy]: MANAGER },
    },
    spec: {
      ...spec,
      containers: [
        ...programs(spec.containers).map((container) => withDrain(container, settings.drainSeconds)),
        // An init container would never end there, and the programs would never begin.
        ...(settings.nativeSidecars ? [] : sidecars.map(({ restartPolicy: _, ...container }) => container)),
      ],
      // Programs that keep running among the init containers are in the mesh as well; their probes go through Envoy.
      initContainers: [...before, ...own, ...behind],
      volumes: [...(spec.volumes ?? []), ...volumesFor(pod, options, servers)] as typeof spec.volumes,
    },
  }
}

/**
 * The services of a pod that has several, without the one of its own ServiceAccount: Kubernetes has their accounts' tokens in Secrets alone,
 * which have the names of the accounts.
 */
const furtherServices = ({ spec }: InjectablePod, { services }: PodOptions) =>
  services.length < 2
    ? []
    : services.flatMap(({ name }, index) =>
        name === spec.serviceAccountName ? [] : [{ name, file: tokenFile(index) }],
      )

function volumesFor(pod: InjectablePod, options: PodOptions, { authMethod }: ServersForPods): readonly object[] {
  const { metadata } = pod
  const token = { serviceAccountToken: { path: 'token', expirationSeconds: LOGIN_SECONDS } }
  // Without the Secret the pod begins all the same, and says what it waits for.
  const further = furtherServices(pod, options).map(({ name, file }) => ({
    secret: { name, optional: true, items: [{ key: 'token', path: file }] },
  }))
  return [
    { name: VOLUME, emptyDir: { medium: 'Memory' } },
    ...(authMethod === '' ? [] : [{ name: LOGIN.name, projected: { sources: [token, ...further] } }]),
    ...new Annotations(metadata.annotations).objects('consul-sidecar-user-volume'),
  ]
}

function marksOf({ metadata, spec }: InjectablePod, options: PodOptions) {
  const { transparentProxy, exposedPaths, metrics, services } = options
  const first = spec.containers.flatMap(({ ports }) => ports ?? [])[0]
  const port = first?.name ?? (first ? String(first.containerPort) : undefined)
  const isSaid = metadata.annotations?.[MARKS.servicePort] !== undefined || services.length > 1
  return {
    [MARKS.status]: INJECTED,
    ...(transparentProxy ? { [MARKS.transparentProxyStatus]: 'enabled' } : {}),
    ...(options.redirectsIPv6 ? { [MARKS.ipv6Status]: 'enabled' } : {}),
    ...(exposedPaths.length > 0 ? { [MARKS.exposedPaths]: JSON.stringify(exposedPaths.map(pathOf)) } : {}),
    ...(isSaid || port === undefined ? {} : { [MARKS.servicePort]: port }),
    ...(metrics.enabled
      ? {
          'prometheus.io/scrape': 'true',
          'prometheus.io/port': String(metrics.port),
          'prometheus.io/path': metrics.path,
        }
      : {}),
  }
}

const pathOf = ({ path, port, listenerPort, protocol }: ExposedPath): object => ({
  ...{ path, port, listenerPort },
  ...(protocol === '' ? {} : { protocol }),
})

const withVariables = (container: Container, variables: readonly object[]): Container =>
  variables.length === 0 ? container : { ...container, env: [...(container.env ?? []), ...variables] }

/**
 * Lets a program go on for a moment after its pod is told to end: callers in other clusters learn of it a little later than the
 * program does, which would refuse them.
 */
function withDrain(container: Container, seconds: number): Container {
  if (seconds === 0 || container.lifecycle?.preStop !== undefined) return container
  return { ...container, lifecycle: { ...container.lifecycle, preStop: { sleep: { seconds } } } }
}

/** Leads the kubelet's probes to ports that do not ask for a certificate. */
function withProbes(container: Container, { movedProbes }: PodOptions): Container {
  const changed = movedProbes.flatMap((exposed) => {
    if (exposed.container !== container.name) return []
    return [[exposed.probe, { ...container[exposed.probe], ...exposed.asked }] as const]
  })
  return changed.length === 0 ? container : { ...container, ...(Object.fromEntries(changed) as Record<string, Probe>) }
}

/** The name of an object of one service, where a pod has several. */
const named = (base: string, { name }: PodService, options: PodOptions): string =>
  options.services.length > 1 ? `${base}-${name}` : base

const bootstrapFile = (service: PodService, options: PodOptions): string =>
  `${FOLDER}/${named('envoy-bootstrap', service, options)}.json`

function initContainer(
  pod: InjectablePod,
  options: PodOptions,
  { image, imagePullPolicy, initResources, redirectorPort, nativeSidecars }: InjectionSettings,
  { httpAddress, grpcAddress, caPem, authMethod }: ServersForPods,
): Container {
  const { transparentProxy, services, excluded, exposedPaths, metrics } = options
  const { program } = metrics
  const fieldOf = (name: string, fieldPath: string) => ({ name, valueFrom: { fieldRef: { fieldPath } } })
  const isRedirected = transparentProxy && redirectorPort > 0
  // Its files belong to Envoy's group, which alone can read them.
  const user =
    transparentProxy && !isRedirected
      ? { runAsUser: 0, runAsNonRoot: false, capabilities: { drop: ['ALL'], add: ['NET_ADMIN'] } }
      : { runAsUser: INIT_USER, runAsNonRoot: true, capabilities: { drop: ['ALL'] }, ...SECCOMP }
  const open = [
    ...excluded.inboundPorts,
    ...exposedPaths.map(({ listenerPort }) => listenerPort),
    ...services.map((_, index) => SIDECAR_PORTS.ready + index),
    ...(metrics.enabled ? [metrics.port] : []),
  ]
  return {
    name: INIT_CONTAINER,
    image,
    imagePullPolicy,
    command: [
      ...['hanse', 'k8s', 'pod-init', '-pod=$(POD_NAMESPACE)/$(POD_NAME)', '-pod-uid=$(POD_UID)', '-node=$(NODE_NAME)'],
      ...[
        `-http-addr=${httpAddress}`,
        `-grpc-addr=${grpcAddress}`,
        `-services=${services.length}`,
        `-folder=${FOLDER}`,
      ],
      ...(authMethod === ''
        ? []
        : [
            ...[`-method=${authMethod}`, `-bearer-token-file=${LOGIN.mountPath}/token`],
            ...furtherServices(pod, options).map(
              ({ name, file }) => `-service-token-file=${name}=${LOGIN.mountPath}/${file}`,
            ),
          ]),
      // Elsewhere a Job has to end Envoy itself: an answer would only say that it had.
      ...(nativeSidecars ? ['-answer-lifecycle'] : []),
      ...(metrics.enabled ? [`-prometheus-scrape-path=${metrics.path}`] : []),
      ...(program ? [`-prometheus-service-metrics-url=http://127.0.0.1:${program.port}${program.path}`] : []),
      ...(transparentProxy
        ? [
            ...(isRedirected ? [`-redirector=$(HOST_IP)`, `-redirector-port=${redirectorPort}`] : []),
            `-proxy-uid=${PROXY_USER}`,
            ...(options.redirectsIPv6 ? ['-ipv6=true'] : []),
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
      ...(caPem === '' ? [] : [{ name: 'HANSE_CA_PEM', value: caPem }]),
    ],
    resources: initResources,
    securityContext: { ...user, runAsGroup: PROXY_USER, allowPrivilegeEscalation: false },
    volumeMounts: [{ name: VOLUME, mountPath: FOLDER }, ...(authMethod === '' ? [] : [LOGIN])],
  }
}

/** Kubernetes runs this when the pod is told to end, before its programs are. An image without a shell does without. */
function drainCommand(admin: number): readonly string[] {
  const request =
    'POST /drain_listeners?graceful HTTP/1.1\\r\\nHost: pod\\r\\nContent-Length: 0\\r\\nConnection: close\\r\\n\\r\\n'
  return ['bash', '-c', `exec 3<>/dev/tcp/127.0.0.1/${admin} && printf '${request}' >&3 && cat <&3`]
}

function sidecar(
  service: PodService,
  index: number,
  { metadata }: InjectablePod,
  options: PodOptions,
  { envoyImage, imagePullPolicy, concurrency, sidecarResources }: InjectionSettings,
): Container {
  const annotations = new Annotations(metadata.annotations)
  const threads = annotations.int('consul-envoy-proxy-concurrency', concurrency, { max: 1_024 })
  const probe = { httpGet: { path: '/ready', port: SIDECAR_PORTS.ready + index }, timeoutSeconds: 2 }
  return {
    name: named('envoy-sidecar', service, options),
    image: envoyImage,
    imagePullPolicy,
    restartPolicy: 'Always',
    command: [
      ...['envoy', '--config-path', bootstrapFile(service, options), '--concurrency', String(threads)],
      // Callers that keep a connection are told to take another one as soon as rules change, or the pod ends.
      ...['--disable-hot-restart', '--drain-strategy', 'immediate'],
      ...annotations.text('envoy-extra-args').split(/\s+/).filter(Boolean),
    ],
    resources: resourcesOf(annotations, sidecarResources),
    lifecycle: { preStop: { exec: { command: drainCommand(SIDECAR_PORTS.admin + index) } } },
    // The programs begin once Envoy has its configuration.
    startupProbe: { ...probe, periodSeconds: 1, failureThreshold: 600 },
    readinessProbe: { ...probe, periodSeconds: 10 },
    securityContext: {
      ...{ runAsUser: PROXY_USER, runAsGroup: PROXY_USER, runAsNonRoot: true, readOnlyRootFilesystem: true },
      ...{ allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] }, ...SECCOMP },
    },
    volumeMounts: [
      { name: VOLUME, mountPath: FOLDER, readOnly: true },
      ...(annotations.objects('consul-sidecar-user-volume-mount') as NonNullable<Container['volumeMounts']>),
    ],
  }
}

/** What the annotations say of a sidecar's resources, before what the values say. */
function resourcesOf(annotations: Annotations, values: unknown): object {
  const said = (kind: 'request' | 'limit') =>
    Object.fromEntries(
      ['cpu', 'memory'].flatMap((of) => {
        const quantity = annotations.quantity(`sidecar-proxy-${of}-${kind}`)
        return quantity === undefined ? [] : [[of, quantity]]
      }),
    )
  const { requests = {}, limits = {} } = (values ?? {}) as { readonly requests?: object; readonly limits?: object }
  return { requests: { ...requests, ...said('request') }, limits: { ...limits, ...said('limit') } }
}
