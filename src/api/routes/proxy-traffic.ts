/**
 * The route on which built-in sidecars report their traffic.
 */
import { TrafficReport } from '#codec'
import { MAX_REPORT_SAMPLES } from '#traffic'
import type { AgentPort } from '../agent-port.ts'
import { apiError } from '../errors.ts'
import { decodeBody } from '../http/request.ts'
import { bodylessResponse, EMPTY_RESPONSE } from '../http/response.ts'
import { type Route, requestHandler } from '../http/route.ts'

/** Maximum size of a traffic report. Each busy upstream adds about 2 kB to a report. */
const MAX_REPORT_BYTES = 1024 * 1024

export function proxyTrafficRoute(agent: AgentPort): Route {
  const PUT = requestHandler(async (request) => {
    // Authorize first, so that only a sidecar can make the server read and parse a report.
    const record = await agent.trafficRecorder(request.rest, request.token)
    if (!record) return bodylessResponse(204)
    const report = decodeBody(TrafficReport, await request.body(MAX_REPORT_BYTES), {
      type: 'TrafficReport',
      path: '',
    })
    const samples = report.Samples ?? []
    if (samples.length > MAX_REPORT_SAMPLES) {
      throw apiError('BAD_BODY', { problem: `a traffic report may have at most ${MAX_REPORT_SAMPLES} samples` })
    }
    record(samples)
    return EMPTY_RESPONSE
  })
  return { pattern: '/v1/internal/proxy-traffic/', methods: { PUT } }
}
