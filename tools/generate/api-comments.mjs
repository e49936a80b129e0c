// Turns the doc comments of the lower packages into Markdown.
import ts from 'typescript'

export const oneLine = (text) => text.replaceAll(/\n */g, ' ')

/** Returns the description of a symbol, its examples, and a note for each other tag. */
export function readComment({ declarations }) {
  const text = (
    declarations
      .flatMap((each) => ts.getJSDocCommentsAndTags(each))
      .find((each) => ts.isJSDoc(each) && !each.getText().includes('@hidden'))
      ?.getText() ?? ''
  )
    .replaceAll(/^\/\*\*\s*|\s*\*\/$/g, '')
    .replaceAll(/^ *\* ?/gm, '')
    .replaceAll(/\{@link\s+([^}]*)\}/g, '`$1`')
  const [description, ...tags] = text.split(/^@/m)
  const tagged = (name) => tags.filter((tag) => tag.startsWith(name)).map((tag) => tag.slice(name.length).trim())
  const notes = [
    ...tagged('deprecated').map((note) => `**Deprecated.** ${note}`),
    ...tagged('defaultValue').map((note) => `**Default:** ${note}`),
    ...tagged('param').map((note) => note.replace(/^(\S+) - /, '`$1`: ')),
    ...tagged('returns').map((note) => `**Returns:** ${note}`),
    ...tagged('throws').map((note) => `**Throws** ${note}`),
  ]
  const examples = tagged('example').map((code) =>
    /\bassert\./.test(code) ? code.replace('```ts\n', "$&import assert from 'node:assert/strict'\n") : code,
  )
  return { description: description.trim(), examples, notes: notes.map(oneLine) }
}
