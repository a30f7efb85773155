/**
 * Explains why the API server rejected an injected pod, from the text of its error. No I/O.
 */
import { INIT_CONTAINER_NAME, parseQuantity } from '#kubernetes'

export interface RejectionExplanation {
  readonly cause: string
  /** What to do. It names the values too. */
  readonly remedy: string
  /** The Helm values that the remedy sets, as for `--set`; empty if no fixed values help. */
  readonly values: Readonly<Record<string, string>>
}

interface Rule extends Omit<RejectionExplanation, 'values'> {
  /** The message must match all of them. */
  readonly patterns: readonly RegExp[]
  readonly values?: RejectionExplanation['values']
}

const MAX_SUMMARY_LENGTH = 1_000

const WEBHOOK_FAILED = /failed calling webhook/
const OWN_WEBHOOK_FAILED = /failed calling webhook "[^"]*connect-injector\.consul\.hashicorp\.com"/
const POD_SECURITY = /violates PodSecurity/
const QUOTA_FULL = /exceeded quota|insufficient quota/
const QUOTA_UNMET = /failed quota/
const LIMIT_RANGE = /(?:usage|ratio) per (?:Container|Pod) is/
const REQUEST_ABOVE_LIMIT = /must be less than or equal to (?:cpu|memory) limit/
const AUTOPILOT = /GKE Warden|autogke-/
const POLICY = /admission webhook "[^"]*" denied|ValidatingAdmissionPolicy/
const REDIRECTOR = {
  remedy:
    'set connectInject.cni.enabled=true, which moves these privileges to a DaemonSet, and set connectInject.cni.namespace to a namespace that allows privileged pods, such as kube-system',
  values: { 'connectInject.cni.enabled': 'true', 'connectInject.cni.namespace': 'kube-system' },
}
const RESOURCES = 'connectInject.sidecarProxy.resources and connectInject.initContainer.resources'
export const QUOTA_REMEDY = `raise the quota, or lower ${RESOURCES}`
const OR_ANNOTATIONS = "the pod's sidecar-proxy-cpu-* and sidecar-proxy-memory-* annotations override them"

/** The first rule that matches applies. */
const RULES: readonly Rule[] = [
  {
    patterns: [OWN_WEBHOOK_FAILED, /no endpoints available|connection refused|service "[^"]*" not found|x509:/],
    cause: "the injector's webhook is not ready",
    remedy: 'run hanse k8s status to see why the controller is not ready',
  },
  {
    patterns: [OWN_WEBHOOK_FAILED],
    cause: "the API server cannot reach the injector's webhook",
    remedy:
      'allow the control plane to reach controller.webhookPort (9443 by default) in the firewall and in NetworkPolicies; if it has no route to pods, set connectInject.hostNetwork=true',
    values: { 'connectInject.hostNetwork': 'true' },
  },
  {
    patterns: [/connect-injector\.consul\.hashicorp\.com" denied/],
    cause: 'the injector rejects the pod',
    remedy: 'correct what the message names',
  },
  {
    patterns: [WEBHOOK_FAILED],
    cause: "another program's admission webhook does not answer",
    remedy: 'repair or remove the webhook that the message names',
  },
  {
    patterns: [POD_SECURITY, /NET_ADMIN/, new RegExp(INIT_CONTAINER_NAME)],
    cause: "Pod Security forbids the init container's NET_ADMIN capability",
    ...REDIRECTOR,
  },
  {
    patterns: [POD_SECURITY],
    cause: "the pod violates the namespace's Pod Security level",
    remedy: "change the fields that the message names, or the namespace's label pod-security.kubernetes.io/enforce",
  },
  {
    patterns: [/unable to validate against any security context constraint/],
    cause: "OpenShift's security context constraints forbid the pod's users or capabilities",
    remedy: 'set global.openshift.enabled=true and connectInject.cni.enabled=true, which runs a privileged DaemonSet',
    values: { 'global.openshift.enabled': 'true', 'connectInject.cni.enabled': 'true' },
  },
  {
    // Autopilot forbids the redirector too.
    patterns: [AUTOPILOT, /NET_ADMIN/],
    cause: 'GKE Autopilot forbids the NET_ADMIN capability',
    remedy: 'run gcloud container clusters update CLUSTER --workload-policies=allow-net-admin',
  },
  {
    patterns: [AUTOPILOT],
    cause: 'the pod violates a constraint of GKE Autopilot',
    remedy: 'change the fields that the message names',
  },
  {
    patterns: [QUOTA_FULL],
    cause: 'a ResourceQuota has no room for the pod',
    remedy: QUOTA_REMEDY,
  },
  {
    patterns: [QUOTA_UNMET],
    cause: 'a ResourceQuota requires requests or limits that a container lacks',
    remedy: `set them on the containers that the message names; for the injected ones, set ${RESOURCES}`,
  },
  {
    patterns: [LIMIT_RANGE],
    cause: "the pod's requests or limits are outside a LimitRange",
    remedy: `widen the LimitRange, or change ${RESOURCES}; ${OR_ANNOTATIONS}`,
  },
  {
    patterns: [/aggregate container|to pod limits|spec\.resources\./],
    cause: "the pod's spec.resources leave no room for its containers",
    remedy: `raise spec.resources, or lower ${RESOURCES}; ${OR_ANNOTATIONS}`,
  },
  {
    patterns: [REQUEST_ABOVE_LIMIT],
    cause: "a container's request exceeds its limit, which may be a LimitRange's default",
    remedy: `set both in ${RESOURCES}; ${OR_ANNOTATIONS}`,
  },
  {
    patterns: [POLICY, /NET_ADMIN|capabilit|run-?as-?(?:non-?root|user)|as root|disallowed user/i],
    cause: 'an admission policy forbids root or the NET_ADMIN capability, which the init container needs',
    remedy: `exempt the container ${INIT_CONTAINER_NAME} from the policy, or ${REDIRECTOR.remedy}`,
    values: REDIRECTOR.values,
  },
  {
    patterns: [POLICY, /\blimits?\b|\brequests\b/i],
    cause: 'an admission policy requires other requests or limits',
    remedy: `set them in ${RESOURCES}`,
  },
  {
    patterns: [POLICY, /\bimages?\b|registr(?:y|ies)/i],
    cause: 'an admission policy forbids an image',
    remedy: 'copy the images to an allowed registry, and set global.image and global.imageEnvoy',
  },
  {
    patterns: [POLICY],
    cause: 'an admission policy rejects the pod',
    remedy: 'change what the message names, or ask for an exception from the policy',
  },
]

const FALLBACK: Rule = {
  patterns: [],
  cause: 'the API server rejects the pod',
  remedy: 'correct what the message names',
}

/** @param message - the API server's error, from kubectl or from a FailedCreate Event */
export function explainRejection(message: string): RejectionExplanation {
  const rule = RULES.find(({ patterns }) => patterns.every((pattern) => pattern.test(message)))
  const { cause, remedy, values = {} } = rule ?? FALLBACK
  return { cause, remedy, values }
}

/** Whether a quota is used up, which may end when another pod does. */
export const isQuotaFull = (message: string): boolean => QUOTA_FULL.test(message)

/** Whether the pod would exceed a quota even if it were alone. */
export function exceedsWholeQuota(message: string): boolean {
  const [, requested = '', limited = ''] = /requested: (\S+), used: \S+, limited: (\S+)/.exec(message) ?? []
  // Both lists name the same resources in the same order.
  const amountsIn = (list: string) => list.split(',').map((entry) => parseQuantity(entry.split('=')[1]) ?? Number.NaN)
  const hard = amountsIn(limited)
  return amountsIn(requested).some((amount, index) => amount > (hard[index] ?? amount))
}

export const violatesPodSecurity = (message: string): boolean => POD_SECURITY.test(message)

export const violatesResourceBounds = (message: string): boolean =>
  [QUOTA_UNMET, LIMIT_RANGE, REQUEST_ABOVE_LIMIT].some((pattern) => pattern.test(message))

export const isWebhookFailure = (message: string): boolean => WEBHOOK_FAILED.test(message)

export const isInjectorUnavailable = (message: string): boolean => OWN_WEBHOOK_FAILED.test(message)

export const haveSameCause = (one: string, other: string): boolean =>
  explainRejection(one).cause === explainRejection(other).cause

/** Shortens the API server's error to one line, without the pod's generated name. */
export const summarizeRejection = (message: string): string =>
  message
    .replaceAll(/\s+/g, ' ')
    .replace(/^Error from server.*?error when creating "STDIN": /, '')
    .replace(/^.*?\bpods? "[^"]*" is (?:forbidden|invalid):[ :]*/i, '')
    .slice(0, MAX_SUMMARY_LENGTH)
    .trim()

/** The text and the hint of a finding about a rejected injected pod. */
export function describeRejection(message: string): { readonly text: string; readonly hint: string } {
  const { cause, remedy } = explainRejection(message)
  return { text: `${cause}: ${summarizeRejection(message)}`, hint: remedy }
}
