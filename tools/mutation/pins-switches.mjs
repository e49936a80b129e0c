// A plugin of Vite for `npm run test:mutation`. It gives each check a switch while a test loads the source; no file changes.
import { areaOf, findChecks, sourceAt } from './pins-checks.mjs'

/** A check fires if it alone decides its expression for the refusal. `globalThis.onCheck` then says whether it is on. */
const RUNTIME = `
function __isOn(id) { return globalThis.onCheck?.(id) ?? true }
function __condition(id, refusesIf, value) { return Boolean(value) !== refusesIf || __isOn(id) ? value : !refusesIf }
function __bound(id, refusesIf, left, operator, right) {
  const compare = (x) => operator === '<' ? x < right : operator === '<=' ? x <= right : operator === '>' ? x > right : x >= right
  const value = compare(left)
  if (value !== refusesIf || (typeof left !== 'number' && typeof left !== 'bigint')) return value
  const step = operator.startsWith('<') === refusesIf ? 1 : -1
  return compare(left + (typeof left === 'bigint' ? BigInt(step) : step)) === value || __isOn(id) ? value : !value
}
`

export function addSwitches(code, file) {
  const edits = []
  for (const { id, kind, node, refusesIf } of findChecks(code, file)) {
    // A comparison can be a condition and a bound. The bound is then the inner one.
    const size = node.end - node.start - (kind === 'bound' ? 0.5 : 0)
    const wrap = (before, after) =>
      edits.push({ at: node.start, order: 2e9 - size, text: before }, { at: node.end, order: size, text: after })
    const name = JSON.stringify(id)
    if (kind === 'call') wrap('{ try { ', ` } catch (__error) { if (__isOn(${name})) throw __error } }`)
    else wrap(`__${kind}(${name}, ${refusesIf}, `, ')')
    if (kind === 'bound') {
      const [before] = /^(?:[\s)]|\/\*[^]*?\*\/|\/\/.*)*/.exec(code.slice(node.left.end))
      const at = node.left.end + before.length
      edits.push({ at, order: 1e9, text: `, '${node.operator}',`, length: node.operator.length })
    }
  }
  if (edits.length === 0) return code
  let [out, copied] = ['', 0]
  for (const { at, text, length = 0 } of edits.sort((one, other) => one.at - other.at || one.order - other.order)) {
    out += code.slice(copied, at) + text
    copied = at + length
  }
  return out + code.slice(copied) + RUNTIME
}

export const switchChecks = {
  name: 'switch-checks',
  enforce: 'pre',
  transform(code, path) {
    const file = sourceAt(path)
    return file === undefined || areaOf(file) === undefined ? null : { code: addSwitches(code, file), map: null }
  },
}
