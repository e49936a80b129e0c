// A table of options calls functions such as `optional` and `limit`, which have no side effects. esbuild cannot know
// that of a function in another file, and would keep each table in each bundle of a user. So the build marks the calls.
import { RolldownMagicString } from 'rolldown'
import { parseAst } from 'rolldown/parseAst'
import { Visitor } from 'rolldown/utils'

const RULE_MAKERS = new Set(['having', 'limit', 'listOf', 'numberRule', 'oneOf', 'optional', 'textRule'])
const HAS_RULES = /^@leastwise\/base$|\/(option-)?rules\.ts$/

function markRuleCalls(code) {
  const [imported, marked] = [new Set(), new RolldownMagicString(code)]
  const visitor = new Visitor({
    ImportDeclaration({ source, specifiers }) {
      if (!HAS_RULES.test(source.value)) return
      for (const { local } of specifiers) if (RULE_MAKERS.has(local.name)) imported.add(local.name)
    },
    CallExpression({ callee, start }) {
      if (imported.has(callee.name)) marked.appendLeft(start, '/* @__PURE__ */ ')
    },
  })
  visitor.visit(parseAst(code, { lang: 'ts' }))
  return marked.toString()
}

/** The plugin that marks each call of an imported maker of rules as pure. */
export const pureRules = {
  name: 'pure-rules',
  transform: {
    filter: { id: /\.ts$/, code: new RegExp(`\\b(${[...RULE_MAKERS].join('|')})\\(`) },
    handler: markRuleCalls,
  },
}
