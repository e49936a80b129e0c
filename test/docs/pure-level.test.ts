// A cluster's whole life needs only the main entry points, so no page or example of the pure level may use `/parts`.
import { expect, it } from 'vitest'
import { readText } from '../architecture/repository.ts'
import { filesOf } from '../support/build-program.ts'
import { RUN_ALONE } from './executed.ts'

const PAGES = [
  'README.md',
  'docs/guides/pure-calls.md',
  'examples/recipes/one-row.md',
  ...RUN_ALONE.map((name) => `packages/${name}/README.md`),
]
const EXAMPLES = ['examples/pure', 'examples/pure-cluster'].flatMap((folder) =>
  [...filesOf(folder).keys()].map((name) => `${folder}/${name}`),
)

it('no page or example of the pure level imports from /parts', () => {
  const imports = [...PAGES, ...EXAMPLES].flatMap((file) =>
    [...readText(file).matchAll(/(?<=['"])leastwise\/[\w/]+(?=['"])/g)].map(([path]) => `${file}: ${path}`),
  )
  expect(imports).toContain('docs/guides/pure-calls.md: leastwise/identity')
  expect(imports.filter((each) => each.endsWith('/parts'))).toEqual([])
})
