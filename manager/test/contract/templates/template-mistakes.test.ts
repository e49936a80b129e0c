import { Secret } from 'leastwise/secrets'
import { expect, it } from 'vitest'
import { watchBuffers } from '../../../../test/support/watched-buffers.ts'
import { parseTemplate } from '../../../packages/contract/src/secrets/templates/parse-template.ts'
import { renderTemplate } from '../../../packages/contract/src/secrets/templates/template.ts'

const bytes = new TextEncoder().encode('a value of a secret..')
const value = new Secret(bytes)

it('a value stays in no other buffer after a template is rendered into a file that outgrows its first buffer', async () => {
  const template = await parseTemplate(`{{ a }}${' '.repeat(60_000)}`, 'none')
  const { copiesOf } = await watchBuffers(() => renderTemplate(template, new Map([['a', value]]))[Symbol.dispose]())
  expect(copiesOf(bytes)).toEqual([])
})

it('parseTemplate gives a TypeError for a text that is not a string', async () => {
  for (const text of [5, Number.NaN, ['a'], new TextEncoder().encode('a'), null, undefined])
    await expect(parseTemplate(text as never, 'none')).rejects.toThrow(TypeError)
})

it('parseTemplate gives a TypeError for an unknown format', async () => {
  for (const format of ['JSON', 'toString', undefined])
    await expect(parseTemplate('a', format as never)).rejects.toThrow(TypeError)
})
