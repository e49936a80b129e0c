// Reads from the source of a test file whether a test proves something. `tools/test/defences-ran.mjs` checks the run.
import { parseAst } from 'rolldown/parseAst'

interface Syntax {
  readonly type: string
  readonly start: number
  readonly end: number
  readonly callee?: Syntax
  readonly arguments?: readonly Syntax[]
  readonly value?: unknown
  readonly body?: Syntax | readonly Syntax[]
}

/** `expect` and the functions named after it, `node:assert`, fast-check, and the waits that fail at a deadline. */
const ASSERTION = /^(expect|assert\b|fc\.assert$|until$)|\.wait$/
const NEVER_RUNS = /^(it|describe)(\.\w+)*\.((skip|todo|fails)\b|skipIf\(true\)|runIf\(false\))/
const SKIPPING_OPTION = /^\{[^]*\b(skip|todo|fails): true/
const SKIPPING_STATEMENT = /^(\w+\.)?skip\((\)|true|['"`])/

const isSyntax = (value: unknown): value is Syntax => typeof (Object(value) as Partial<Syntax>).type === 'string'

/** Returns the node and its descendants in the order of the source, as far as `enters` accepts them. */
const descend = (node: Syntax, enters: (node: Syntax) => boolean): Syntax[] => [
  node,
  ...Object.values(node)
    .flat()
    .filter(isSyntax)
    .filter(enters)
    .flatMap((child) => descend(child, enters)),
]

/** Returns a function that gives the reason why the test with a title, or a part of it, proves nothing, or null. */
export function readTests(source: string): (title: string) => string | null {
  const program = parseAst(source, { lang: 'ts' }) as unknown as Syntax
  const textOf = (node?: Syntax): string => (node === undefined ? '' : source.slice(node.start, node.end))
  const skips = (node: Syntax): boolean =>
    NEVER_RUNS.test(textOf(node.callee)) ||
    (/^(it|describe)\b/.test(textOf(node.callee)) && SKIPPING_OPTION.test(textOf(node.arguments?.[1])))

  const flawOf = (test: Syntax): string | null => {
    const run = test.arguments?.find(({ type }) => type.includes('Function'))
    const around = descend(program, ({ start, end }) => start <= test.start && test.end <= end)
    if (run === undefined || around.some(skips)) return 'it is always skipped'
    const statements = [(run.body as Syntax).body ?? []].flat()
    if (statements.some((statement) => SKIPPING_STATEMENT.test(textOf(statement)))) return 'it is always skipped'
    const assertion = descend(run, () => true).find(({ callee }) => ASSERTION.test(textOf(callee)))
    if (assertion === undefined) return 'it asserts nothing'
    const own = descend(run, ({ type }) => !type.includes('Function'))
    const returnsEarly = own.some(({ type, end }) => type === 'ReturnStatement' && end <= assertion.start)
    return returnsEarly ? 'it can return before its first assertion' : null
  }

  return (title) => {
    const tests = descend(program, (node) => textOf(node).includes(title)).filter(({ callee, arguments: given }) => {
      const name = given?.[0]?.value
      return /^it\b/.test(textOf(callee)) && typeof name === 'string' && name.includes(title)
    })
    return tests.length === 0 ? 'no test has this title' : (tests.map(flawOf).find((flaw) => flaw !== null) ?? null)
  }
}
