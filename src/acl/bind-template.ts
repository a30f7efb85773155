/**
 * Templates for bind names, such as `web-${serviceaccount.name}`: plain text and `${variable}`, with `$${` as an escape
 * for `${`.
 *
 * Values are lower-cased, as service and node names require, while the literal text is unchanged. A missing variable is
 * an error. Substituting an empty string instead could produce the name of a different, existing object.
 *
 * Source: the public binding rule reference; error messages as in test/vectors/cli-acl.txt.
 */

/** A template error. The message includes the line and column. */
export class BindTemplateError extends Error {}

/** Maximum template length in characters. */
export const MAX_TEMPLATE_CHARACTERS = 4096

const VARIABLE = /^[A-Za-z_][A-Za-z0-9_.-]*$/

/**
 * Substitutes the variables in a template.
 *
 * @param variables - values by variable name, such as `serviceaccount.name`
 * @throws BindTemplateError
 */
export function renderBindTemplate(template: string, variables: ReadonlyMap<string, string>): string {
  if (template.length > MAX_TEMPLATE_CHARACTERS) {
    throw new BindTemplateError(
      `the template has ${template.length} characters, but the limit is ${MAX_TEMPLATE_CHARACTERS}`,
    )
  }
  let filled = ''
  let at = 0
  for (;;) {
    const dollar = template.indexOf('${', at)
    if (dollar === -1) return filled + template.slice(at)
    if (dollar > at && template[dollar - 1] === '$') {
      filled += `${template.slice(at, dollar - 1)}\${`
      at = dollar + 2
      continue
    }
    const end = template.indexOf('}', dollar)
    if (end === -1) throw problem(template, dollar, 'expected "}" before the end of the template')
    const inner = template.slice(dollar + 2, end)
    const name = inner.trim()
    const start = dollar + 2 + (inner.length - inner.trimStart().length)
    const value = variables.get(name)
    if (value === undefined) {
      const what = VARIABLE.test(name) ? `unknown variable accessed: ${name}` : `expected a variable, found "${name}"`
      throw problem(template, start, what)
    }
    filled += template.slice(at, dollar) + value.toLowerCase()
    at = end + 1
  }
}

function problem(template: string, offset: number, what: string): BindTemplateError {
  const before = template.slice(0, offset)
  const line = before.split('\n').length
  const column = offset - before.lastIndexOf('\n')
  return new BindTemplateError(`${line}:${column}: ${what}`)
}
