/**
 * The admission webhook server. It validates custom resources (reporting the invalid field), injects the sidecar into
 * new pods, rejects destructive changes of the release, and warns about the pod templates of workloads and about changes
 * that drain connections or reach other clusters.
 *
 * The same server responds to the kubelet's probes: `/healthz` for readiness, `/livez` for liveness.
 *
 * Source: https://kubernetes.io/docs/reference/access-authn-authz/extensible-admission-controllers/
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer, type Server } from 'node:https'
import { errorMessageOf, type Logger } from '#base'
import type { ConfigEntry, PemCertAndKey } from '#codec'
import { egressCounterpartOf } from '#mesh'
import { listenOn, RateLimitedLog } from '#net'
import type { CustomResourceObject } from '../../definitions/custom-resources.ts'
import { FLAT_SERVICE_NAMING, type ServiceNaming } from '../../definitions/naming.ts'
import type { Gateway } from '../../gateway-api/objects.ts'
import { type AdmissionResponse, admitEphemeralContainers, type Workload } from '../../injection/admission.ts'
import type { InjectablePod } from '../../injection/pods.ts'
import type { createServiceReviewer } from '../../registration/identity-warnings.ts'
import type { TrimmedKubeService } from '../../registration/trimmed-objects.ts'
import type { AppliedEntries } from './applied-entries.ts'
import type { ReviewContext } from './change-warnings.ts'
import { gatewayDrainWarnings } from './gateway-review.ts'
import { AdmissionReviewLimiter } from './in-flight-reviews.ts'
import type { ReleaseChange, ReleaseReviewer } from './release-review.ts'
import { admitCustomResource, changeWarnings, findEntryChanges } from './resource-review.ts'

/** Large enough for an AdmissionReview with both the old and the new object, each of which can be 1.5 MiB. */
const MAX_REVIEW_BYTES = 4 * 1024 * 1024
const REQUEST_TIMEOUT_MS = 10_000

interface Review {
  readonly apiVersion?: string
  readonly request?: {
    readonly uid: string
    readonly kind: { readonly kind: string }
    readonly operation: string
    readonly namespace?: string
    readonly object: CustomResourceObject | null
    /** The previous version of the object, if the request is an update. */
    readonly oldObject?: CustomResourceObject | null
  }
}

interface ObjectReview<T> {
  readonly apiVersion?: string
  readonly request?: {
    readonly uid: string
    readonly namespace: string
    readonly subResource?: string
    readonly object: T | null
    readonly oldObject?: T | null
  }
}

/** Handles the admission review of a pod. */
export type PodAdmissionHandler = (
  pod: InjectablePod,
  namespace: string,
) => AdmissionResponse | Promise<AdmissionResponse>

/** Handles the admission review of a Deployment or another workload. */
export type WorkloadAdmissionHandler = (workload: Workload, namespace: string) => Promise<AdmissionResponse>

interface WebhookOptions extends Omit<ReviewContext, 'applied'> {
  readonly port: number
  /** Never rejects, and never waits long. */
  readonly readApplied?: (
    kind: string,
    names: readonly string[],
    relatedKind?: string,
    written?: ConfigEntry,
  ) => Promise<AppliedEntries | undefined>
  /** How mesh services are named. Defaults to flat names, which have no namespace. */
  readonly naming?: ServiceNaming
  /** The GatewayClass whose Gateways get drain warnings. */
  readonly gatewayClass?: string
  readonly log: Logger
  /** Undefined if sidecar injection is disabled. */
  readonly admitPod?: PodAdmissionHandler | undefined
  readonly admitWorkload?: WorkloadAdmissionHandler | undefined
  readonly serviceWarnings?: ReturnType<typeof createServiceReviewer> | undefined
  readonly reviewRelease?: ReleaseReviewer
  readonly probes: {
    readonly isReady: () => boolean
    /** The names of the reconcilers that are stuck. */
    readonly stuck: () => readonly string[]
  }
}

export class AdmissionWebhook {
  readonly #options: WebhookOptions
  #server: Server | undefined
  readonly #reviews = new AdmissionReviewLimiter()
  /** A rate-limited logger, because any pod can send requests to the webhook. */
  readonly #log: RateLimitedLog

  constructor(options: WebhookOptions) {
    this.#options = options
    this.#log = new RateLimitedLog(options.log)
  }

  /**
   * Starts serving, or switches new connections to a new certificate.
   * @throws LISTEN_IN_USE, LISTEN_FAILED
   */
  async useCertificate({ certPem, keyPem }: PemCertAndKey): Promise<void> {
    if (this.#server !== undefined) return this.#server.setSecureContext({ cert: certPem, key: keyPem })
    const options = {
      cert: certPem,
      key: keyPem,
      requestTimeout: REQUEST_TIMEOUT_MS,
      headersTimeout: REQUEST_TIMEOUT_MS,
    }
    const server = createServer(options, (request, response) => void this.#handle(request, response))
    await listenOn(server, { host: '::', port: this.#options.port, setting: 'webhook port' })
    this.#server = server
  }

  async close(): Promise<void> {
    const server = this.#server
    if (server === undefined) return
    const closed = new Promise<void>((resolve) => server.close(() => resolve()))
    server.closeAllConnections()
    await closed
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const end = (status: number, body: string) =>
      response.writeHead(status, { 'Content-Type': 'application/json' }).end(body)
    const { probes } = this.#options
    if (request.method === 'GET' && request.url === '/healthz') return void end(probes.isReady() ? 200 : 503, '{}')
    if (request.method === 'GET' && request.url === '/livez') {
      const stuck = probes.stuck()
      if (stuck.length > 0)
        this.#log.warn('liveness', 'liveness probe failed: reconcilers are stuck', { stuck: stuck.join(', ') })
      return void end(stuck.length === 0 ? 200 : 503, '{}')
    }
    const review = this.#reviewerAt(request.url?.split('?')[0])
    if (request.method !== 'POST' || !review) return void end(404, '{}')
    this.#reviews.begin(request)
    try {
      end(200, JSON.stringify(await review(await this.#bodyOf(request))))
    } catch (error) {
      this.#log.warn('review', 'failed to process an admission review', { error: errorMessageOf(error) })
      end(400, '{}')
    } finally {
      this.#reviews.end(request)
    }
  }

  #reviewerAt(path: string | undefined): ((text: string) => object | Promise<object>) | undefined {
    const { admitPod, admitWorkload, serviceWarnings, reviewRelease, gatewayClass = '' } = this.#options
    if (path === '/validate') return (text) => this.#review(text)
    if (path === '/validate-gateway') return (text) => gatewayReview(text, gatewayClass)
    if (path === '/validate-release' && reviewRelease) return (text) => releaseReview(text, reviewRelease)
    if (path === '/mutate' && admitPod) return (text) => podReview(text, admitPod)
    if (path === '/validate-service' && serviceWarnings) return (text) => serviceReview(text, serviceWarnings)
    if (path === '/validate-workload' && admitWorkload) return (text) => workloadReview(text, admitWorkload)
    return undefined
  }

  async #bodyOf(request: IncomingMessage): Promise<string> {
    const chunks: Buffer[] = []
    let length = 0
    for await (const chunk of request) {
      length += chunk.length
      if (length > MAX_REVIEW_BYTES) throw new Error(`the admission review is larger than ${MAX_REVIEW_BYTES} bytes`)
      this.#reviews.add(request, chunk.length)
      chunks.push(chunk)
    }
    return Buffer.concat(chunks).toString('utf8')
  }

  async #review(text: string): Promise<object> {
    const { apiVersion = 'admission.k8s.io/v1', request }: Review = JSON.parse(text)
    if (request === undefined) throw new Error('the admission review has no request')
    const { uid, kind, namespace, object, oldObject } = request
    const { datacenter, naming = FLAT_SERVICE_NAMING, readApplied } = this.#options
    const response = (result: object) => ({ apiVersion, kind: 'AdmissionReview', response: { uid, ...result } })
    const allowed = (warnings: readonly string[]) =>
      response({ allowed: true, ...(warnings.length > 0 && { warnings }) })
    if (object?.metadata.deletionTimestamp !== undefined) return allowed([])
    const after = object && namespace ? { ...object, metadata: { ...object.metadata, namespace } } : object
    const { rejection, warnings = [] } = after
      ? admitCustomResource(kind.kind, after, oldObject, datacenter, naming)
      : {}
    if (rejection !== undefined) return response({ allowed: false, status: { code: 422, message: rejection } })
    const changes = findEntryChanges(kind.kind, { before: oldObject, after }, datacenter, naming)
    const entryKind = (changes[0]?.after ?? changes[0]?.before)?.Kind
    const names = changes.map(({ name }) => name)
    const [relatedKind] = changes.flatMap((each) => (each.after && egressCounterpartOf(each.after)) ?? [])
    const applied =
      entryKind && (await readApplied?.(entryKind, names, relatedKind, changes.find((each) => each.after)?.after))
    return allowed([...changeWarnings(changes, { ...this.#options, applied }), ...warnings])
  }
}

async function podReview(text: string, admitPod: PodAdmissionHandler): Promise<object> {
  const { apiVersion = 'admission.k8s.io/v1', request }: ObjectReview<InjectablePod> = JSON.parse(text)
  if (!request?.object) throw new Error('the admission review has no pod')
  const { uid, namespace, subResource, object, oldObject } = request
  const result =
    subResource === 'ephemeralcontainers' || subResource === 'dynamic'
      ? admitEphemeralContainers(object, oldObject)
      : await admitPod(object, namespace)
  return { apiVersion, kind: 'AdmissionReview', response: { uid, ...result } }
}

async function releaseReview(text: string, review: ReleaseReviewer): Promise<object> {
  const {
    apiVersion = 'admission.k8s.io/v1',
    request,
  }: { readonly apiVersion?: string; readonly request?: ReleaseChange & { readonly uid: string } } = JSON.parse(text)
  if (!request?.object) throw new Error('the admission review has no object')
  const message = await review(request)
  const result = message === undefined ? { allowed: true } : { allowed: false, status: { code: 403, message } }
  return { apiVersion, kind: 'AdmissionReview', response: { uid: request.uid, ...result } }
}

function gatewayReview(text: string, className: string): object {
  const { apiVersion = 'admission.k8s.io/v1', request }: ObjectReview<Gateway> = JSON.parse(text)
  if (!request?.object || !request.oldObject) throw new Error('the admission review is not an update of a Gateway')
  const warnings = gatewayDrainWarnings(request.oldObject, request.object, className)
  return { apiVersion, kind: 'AdmissionReview', response: { uid: request.uid, allowed: true, warnings } }
}

async function workloadReview(text: string, admitWorkload: WorkloadAdmissionHandler): Promise<object> {
  const { apiVersion = 'admission.k8s.io/v1', request }: ObjectReview<Workload> = JSON.parse(text)
  if (!request?.object) throw new Error('the admission review has no workload')
  const { uid, namespace, object } = request
  return { apiVersion, kind: 'AdmissionReview', response: { uid, ...(await admitWorkload(object, namespace)) } }
}

async function serviceReview(text: string, warningsOf: ReturnType<typeof createServiceReviewer>): Promise<object> {
  const { apiVersion = 'admission.k8s.io/v1', request }: ObjectReview<TrimmedKubeService> = JSON.parse(text)
  if (request === undefined) throw new Error('the admission review has no request')
  const { uid, namespace, object, oldObject } = request
  const warnings = await warningsOf({ before: oldObject ?? undefined, after: object ?? undefined }, namespace)
  return { apiVersion, kind: 'AdmissionReview', response: { uid, allowed: true, warnings } }
}
