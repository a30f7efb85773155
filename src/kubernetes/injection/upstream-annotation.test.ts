/**
 * Tests the upstreams annotation's forms for the services of peers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AnnotationReader } from './annotations.ts'
import { parseUpstreamsAnnotation, type UpstreamNaming } from './upstream-annotation.ts'

const parse = (text: string, naming?: UpstreamNaming) =>
  parseUpstreamsAnnotation(new AnnotationReader({ 'consul.hashicorp.com/connect-service-upstreams': text }), naming)

test("a peer's service has only the namespace that the annotation gives it", () => {
  for (const naming of [undefined, ...[true, false].map((usesFlatNames) => ({ namespace: 'own', usesFlatNames }))]) {
    const upstreams = parse('db.svc.partner.peer:1, db.svc.shop.ns.partner.peer:2', naming)
    assert.deepEqual(
      upstreams.map(({ name, peer, datacenter }) => [name, peer, datacenter]),
      [
        ['db', 'partner', ''],
        ['shop_db', 'partner', ''],
      ],
    )
  }
  for (const text of ['db.svc.a.peer:1:dc2', 'db.svc.dc2.dc.a.peer:1', 'db.svc.A_B.peer:1'])
    assert.throws(() => parse(text), { code: 'ANNOTATION_INVALID' }, text)
})
