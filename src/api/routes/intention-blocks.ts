/**
 * /v1/connect/intentions/blocks: the denies that outrank every intention.
 */
import { DCSpecificRequest, IntentionBlock, IntentionBlockReply, IntentionBlockRequest } from '#codec'
import { intention } from '#endpoints'
import { lazyJsonListContent } from '../http/read-plan.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import { createReadHandler, type RouteContext } from './read-route.ts'

export function intentionBlocksRoute(context: RouteContext): Route {
  const GET = createReadHandler(context, {
    operation: intention.listBlocks,
    format: 'blocks',
    args: (_, target) => DCSpecificRequest.of(target),
    present: ({ Blocks }) => lazyJsonListContent(() => Blocks, IntentionBlock.toJson),
  })
  const write = (Op: string) =>
    uncachedHandler(async (request) => {
      const { query, datacenter: Datacenter } = request
      const Block = IntentionBlock.of({
        SourceName: query.get('source') ?? '',
        SourceDatacenter: query.get('source-datacenter') ?? '',
        DestinationName: query.get('destination') ?? '*',
        Local: query.has('local') && query.get('local') !== 'false',
        Description: query.get('description') ?? '',
      })
      const args = IntentionBlockRequest.of({ Datacenter, Op, Block })
      const reply = await context.endpoints.call(intention.applyBlock, args, request)
      return jsonResponse(IntentionBlockReply.toJson(reply), request.pretty)
    })
  return { pattern: '/v1/connect/intentions/blocks', methods: { GET, PUT: write('block'), DELETE: write('unblock') } }
}
