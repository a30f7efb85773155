/**
 * The route on which built-in sidecars report their traffic.
 */
import { TrafficReport } from '#codec'
import { MAX_SAMPLES_PER_REPORT } from '#traffic'
import type { AgentBackend } from '../agent-backend.ts'
import { apiError } from '../errors.ts'
import { decodeJsonBody } from '../http/request.ts'
import { bodylessResponse, EMPTY_RESPONSE } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'

/** Maximum size of a traffic report. Each busy upstream adds about 2 kB to a report. */
const MAX_REPORT_BYTES = 1024 * 1024

export function proxyTrafficReportRoute(agent: AgentBackend): Route {
  const PUT = uncachedHandler(async (request) => {
    // Authorize first, so that only a sidecar can make the server read and parse a report.
    const record = await agent.trafficRecorder(request.rest, request.token)
    if (!record) return bodylessResponse(204)
    const report = decodeJsonBody(TrafficReport, await request.body(MAX_REPORT_BYTES), {
      type: 'TrafficReport',
      path: '',
    })
    const samples = report.Samples ?? []
    if (samples.length > MAX_SAMPLES_PER_REPORT) {
      throw apiError('BAD_BODY', { problem: `a traffic report may have at most ${MAX_SAMPLES_PER_REPORT} samples` })
    }
    record(report)
    return EMPTY_RESPONSE
  })
  return { pattern: '/v1/internal/proxy-traffic/', methods: { PUT } }
}
