import { globSync } from 'node:fs'
import { expect, it } from 'vitest'
import { ROOT, readText } from '../architecture/repository.ts'

const sources = globSync('{packages,blocks}/*/src/**/*.ts', { cwd: ROOT }).map((path) => readText(path))

it('the manual lists exactly the codes of the warnings', () => {
  const used = sources.flatMap((text) => [...text.matchAll(/(?:code: |warnOfError\(\w+, )'LEASTWISE_(\w+)'/g)])
  const [, table = ''] = /^### Warnings\n(.*?)^## /ms.exec(readText('docs/operations/monitor.md')) ?? []
  const listed = [...table.matchAll(/^\| (`.+?) \|/gm)].flatMap(([, cell = '']) => cell.match(/\w+/g) ?? [])
  expect(new Set(listed)).toEqual(new Set(used.map(([, code]) => code)))
})
