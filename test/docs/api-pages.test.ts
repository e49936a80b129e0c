import { expect, it } from 'vitest'
import { pages } from './manual-pages.ts'

const apiPages = [...pages].filter(([page]) => /^(manager\/)?docs\/api\//.test(page))
const pagesWith = (pattern: RegExp): readonly string[] =>
  apiPages.filter(([, text]) => pattern.test(text)).map(([page]) => page)

const headingsOf = (text: string): readonly string[] => text.match(/^### .+/gm) ?? []
const sectionsOf = (text: string): readonly string[] => text.split(/^(?=#+ )/m)

it('no API page has a name that only the compiler or TypeDoc uses', () => {
  expect(pagesWith(/__namedParameters|__type|__@|ArrayBufferLike|\bundefined:|\bany\[\]/)).toEqual([])
})

it('the API of the SDK has one section for each call and type', () => {
  const headings = apiPages.filter(([page]) => page.startsWith('docs/api/')).flatMap(([, text]) => headingsOf(text))
  const repeated = new Set(headings.filter((heading, at) => headings.indexOf(heading) !== at))
  expect(headings).toContain('### `memoryStore`')
  // Several entry points each declare something of their own with these names.
  expect([...repeated].sort()).toEqual(['### Type `Role`', '### Type `UnlockKey`', '### `webCryptoWrapper`'])
})

it("no page of an entry point of the SDK links to the manager's API", () => {
  expect(pagesWith(/\]\(\.\.\/\.\.\/manager\/docs\//)).toEqual(['docs/api/README.md'])
})

it('no page has two calls or two types with the same anchor', () => {
  const repeated = apiPages.flatMap(([, text]) =>
    headingsOf(text.toLowerCase()).filter((heading, at, all) => all.indexOf(heading) !== at),
  )
  expect(repeated).toEqual([])
})

it('each call in the main entry points of the four packages has an example', () => {
  const calls = apiPages
    .filter(([page]) => /^docs\/api\/((identity|raftlog|secrets|tokens)(-node)?)\.md$/.test(page))
    .flatMap(([, text]) => sectionsOf(/^## Calls\n.+?(?=^## )/ms.exec(text)?.[0] ?? '').slice(1))
  expect(calls.length).toBeGreaterThan(50)
  expect(calls.filter((call) => !call.includes('```ts')).flatMap(headingsOf)).toEqual([])
})

it.runIf(pages.has('manager/docs/api/README.md'))('each main call of the manager has an example', () => {
  const [index = ''] = /^## Main calls\n.+?(?=^## )/ms.exec(pages.get('manager/docs/api/README.md')!) ?? []
  const calls = index.match(/(?<=\[)`[\w.]+`(?=\])/g) ?? []
  const examples = apiPages.flatMap(([, text]) => sectionsOf(text)).filter((section) => /```[jt]s/.test(section))
  expect(calls.length).toBeGreaterThan(30)
  expect(calls.filter((call) => !examples.some((section) => section.includes(`# ${call}\n`)))).toEqual([])
})

it('no API page names a release of Leastwise', () => {
  expect(pagesWith(/\b(release|Leastwise)\s+(before\s+)?0\.\d|\b(earlier|former|older)\s+releases?\b/i)).toEqual([])
})

it('no API page calls a parameter given or passed; rename its copy instead', () => {
  expect(pagesWith(/(\(|, )(given|passed)\??:/)).toEqual([])
})
