/**
 * Test fixture: the parts of admission that test/kube runs against a real API server.
 */
export { KubeApi } from '../api/kube-api.ts'
export { AdmissionWebhook } from '../controller/admission/webhook.ts'
export { inject, NO_SERVERS } from '../injection/admission.ts'
export { CONNECT_INJECT_KEY } from '../injection/annotations.ts'
export { PodAdmissionController } from '../injection/pod-admissions.ts'
export type { InjectablePod } from '../injection/pods.ts'
export { KNOWN_HANDLER_FIELDS } from '../injection/unknown-fields.ts'
