/**
 * Prepared query templates: documented examples, invalid templates and fuzzing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HanseError, seededRandom } from '#base'
import { PreparedQuery, QueryTemplateOptions, ServiceQuery } from '#codec'
import { MAX_TEMPLATE_EXPRESSIONS, renderQueryTemplate, validateQueryTemplate } from './query-template.ts'

const template = (Name: string, service: Partial<ServiceQuery>, more: Partial<QueryTemplateOptions> = {}) =>
  PreparedQuery.of({
    Name,
    Template: QueryTemplateOptions.of({ Type: 'name_prefix_match', ...more }),
    Service: ServiceQuery.of(service),
  })

test('renderQueryTemplate() interpolates names and groups, and drops empty tags with RemoveEmptyTags', () => {
  const Regexp = '^geo-db-(.*?)-([^\\-]+?)$'
  const geo = template(
    'geo-db',
    { Service: 'mysql-\x24{match(1)}', Tags: ['\x24{match(2)}', '\x24{match(9)}'] },
    { Regexp },
  )
  const rendered = renderQueryTemplate(geo, 'geo-db-customer-primary').Service
  assert.deepEqual([rendered.Service, rendered.Tags], ['mysql-customer', ['primary', '']])
  const without = { ...geo, Template: { ...geo.Template, RemoveEmptyTags: true } }
  assert.deepEqual(renderQueryTemplate(without, 'geo-db-customer-primary').Service.Tags, ['primary'])
  assert.equal(renderQueryTemplate(geo, 'geo-db').Service.Service, 'mysql-')

  const all = template('', {
    Service: '\x24{name.full}',
    Near: '\x24{name.prefix}|\x24{ name.suffix }|\x24{agent.segment}',
    NodeMeta: { of: '$\x24{name.full}' },
  })
  const { Service, Near, NodeMeta } = renderQueryTemplate(all, 'web').Service
  assert.deepEqual([Service, Near, NodeMeta], ['web', '|web|', { of: '\x24{name.full}' }])
})

test('validateQueryTemplate() rejects templates that could never be rendered', () => {
  const cases: [query: PreparedQuery, message: RegExp][] = [
    [template('a', { Service: '\x24{name.fool}' }), /unknown expression "name\.fool"; supported: name\.full/],
    [template('a', { Service: 'x\x24{name.full' }), /a "}" is missing/],
    [template('a', { Service: 'x' }, { Regexp: '(' }), /Regexp: missing closing \)/],
    [template('a', { Service: 'x' }, { Regexp: 'a{900}b{900}' }), /Regexp: expression too large/],
    [template('a', { Service: 'x' }, { Type: 'other' }), /unknown Template\.Type "other"/],
    [template('a', { Service: 'x' }, { Type: '', Regexp: 'a' }), /Template\.Type is missing/],
    [template('a', { Service: '\x24{name.full}'.repeat(MAX_TEMPLATE_EXPRESSIONS + 1) }), /more than 256 expressions/],
  ]
  for (const [query, message] of cases) assert.throws(() => validateQueryTemplate(query), message)
})

test('fuzz: every accepted template renders with any name', () => {
  const random = seededRandom(2)
  const pieces = [
    '\x24{',
    '}',
    'name.full',
    'match(',
    '1',
    ')',
    ' ',
    '$',
    'x',
    '\x24{match(1)}',
    '\x24{name.suffix}',
    '"',
    '\\',
    '^(.*)$',
    '(?P<a>b)',
    '|',
  ]
  const text = () => Array.from({ length: random.int(6) }, () => pieces[random.int(pieces.length)]).join('')
  let taken = 0
  for (let round = 0; round < 3000; round++) {
    const query = template(
      text(),
      { Service: text(), Tags: [text()], NodeMeta: { [text()]: text() } },
      { Regexp: text() },
    )
    try {
      validateQueryTemplate(query)
    } catch (error) {
      assert.ok(error instanceof HanseError && error.code === 'INVALID_REQUEST', String(error))
      continue
    }
    taken++
    renderQueryTemplate(query, query.Name + text())
  }
  assert.ok(taken > 100, String(taken))
})
