/**
 * Keeps an injected pod's later containers from starting before Envoy has its configuration. No I/O.
 *
 * The kubelet polls containers once a second. It acts on a startup probe one poll after it has seen the container
 * running, but on a postStart hook in the same poll. See docs/decisions/0053-sidecar-startup.md.
 */
import { SIDECAR_PORTS } from '#base'
import type { InjectionSettings } from './injection-settings.ts'
import type { InjectablePod, ProbeOrHookHandler } from './pods.ts'

/** The kubelet neither deletes a pod nor serves the container's log during the hook, so it must end. */
const HOOK_SECONDS = 120
/** Envoy's own images, also in a mirror, have bash unless they are distroless. */
const IMAGE_WITH_BASH = /(^|\/)envoyproxy\/envoy:(?!.*distroless)/

/**
 * Returns the sidecar's postStart hook; undefined if it needs a startup probe instead.
 *
 * @param index - the position of the Envoy in the pod
 */
export function buildSidecarPostStartHook(
  { spec }: InjectablePod,
  index: number,
  { nativeSidecars, envoyImage }: InjectionSettings,
): ProbeOrHookHandler | undefined {
  // When all containers restart in the same sandbox, the marker below would let the application start before Envoy.
  const restartsAll = [...spec.containers, ...(spec.initContainers ?? [])].some(({ restartPolicyRules }) =>
    restartPolicyRules?.some(({ action }) => action === 'RestartAllContainers'),
  )
  const isPossible = nativeSidecars && IMAGE_WITH_BASH.test(envoyImage) && !spec.hostIPC && !restartsAll
  if (!isPossible) return undefined
  // A restarted Envoy holds nothing back, and must not fail its hook while the servers are down. /dev/shm is writable,
  // and lasts as long as the pod's sandbox.
  const marker = `/dev/shm/.hanse-envoy-${index}`
  const isReady = [
    `exec 3<>/dev/tcp/127.0.0.1/${SIDECAR_PORTS.admin + index}`,
    String.raw`printf 'GET /ready HTTP/1.1\r\nHost: pod\r\n\r\n' >&3`,
    'read -t 2 _ status _ <&3',
    '[ "$status" = 200 ]',
  ].join(' && ')
  const failure = `echo 'Envoy got no configuration from the servers in ${HOOK_SECONDS} s' >&2; exit 1`
  const script = `[ -e ${marker} ] || until (${isReady}) 2>/dev/null; do ((SECONDS < ${HOOK_SECONDS})) || { ${failure}; }; sleep 0.05; done; true >${marker}; exit 0`
  return { exec: { command: ['bash', '-c', script] } }
}
