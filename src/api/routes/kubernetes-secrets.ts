/**
 * /v1/internal/kubernetes-secrets: records and reports whether the Kubernetes controller has updated its Secrets after
 * a credential rotation.
 */
import { SecretsStatus, SecretsStatusRequest, StaleSecretsReport, StaleSecretsReportRequest } from '#codec'
import { reportStaleSecretsOperation, secretsStatusOperation } from '#federation'
import { decodeJsonBody } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

const MAX_CHECK_BYTES = 16 * 1024
const BODY = { type: 'structs.SecretsCheck', path: '' }

export function kubernetesSecretsRoute({ endpoints }: RouteContext): Route {
  const GET = uncachedHandler(async (request) => {
    const status = await endpoints.call(secretsStatusOperation, SecretsStatusRequest.of(), request)
    return jsonResponse(SecretsStatus.toJson(status), request.pretty)
  })
  const PUT = uncachedHandler(async (request) => {
    const check = decodeJsonBody(StaleSecretsReport, await request.body(MAX_CHECK_BYTES), BODY)
    await endpoints.call(reportStaleSecretsOperation, StaleSecretsReportRequest.of(check), request)
    return jsonResponse(true, request.pretty)
  })
  const DELETE = uncachedHandler(async (request) => {
    await endpoints.call(reportStaleSecretsOperation, StaleSecretsReportRequest.of({ Forget: true }), request)
    return jsonResponse(true, request.pretty)
  })
  return { pattern: '/v1/internal/kubernetes-secrets', methods: { GET, PUT, DELETE }, rejectsParams: 'nothing' }
}
