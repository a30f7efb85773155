/**
 * Writes YAML in which each short map or list takes one line.
 */
import { Document, visit } from 'yaml'

/** @param width - the length of the longest collection that stays on one line, measured as JSON */
export function compactYaml(comments: readonly string[], value: unknown, width: number): string {
  const document = new Document(value, { aliasDuplicateObjects: false })
  document.commentBefore = comments.map((line) => ` ${line}`).join('\n')
  visit(document, {
    Collection(_, node) {
      node.flow = JSON.stringify(node).length <= width
      return node.flow ? visit.SKIP : undefined
    },
  })
  return document.toString({ lineWidth: 0, indentSeq: false, flowCollectionPadding: false })
}
