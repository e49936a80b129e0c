// Fills TypeDoc's search dialog from the index of this page's manual. TypeDoc's own search has one index, finds only
// whole pages, and accepts a page with any word of the query. This one finds the sections that have all words.
const MAX_RESULTS = 12
const MANUALS = { sdk: "the SDK's manual", manager: "the manager's manual" }
const { base, manual } = document.documentElement.dataset

const element = (tag, properties) => Object.assign(document.createElement(tag), properties)

/** A script also loads from a `file:` URL, where `fetch` fails. */
const loadSections = () =>
  new Promise((resolve, reject) => {
    const script = element('script', { src: `${base}assets/${manual}-index.js` })
    script.addEventListener('load', () => resolve(window.searchSections))
    script.addEventListener('error', reject)
    document.head.append(script)
  })

/** Lets "rotate" find "rotation", and "secrets" find "secret". */
const stemOf = (word) => word.replace(/^([a-z]{4,}?)(ion|ing|ed|e)?s?$/, '$1')

const countIn = (text, part) => text.toLowerCase().split(part).length - 1

function scoreWord({ url, page, heading, text }, word) {
  const stem = stemOf(word)
  const topic = `${page} ${url.split('#')[0]}`
  const count = countIn(text, stem)
  // A long section needs more matches for the same score.
  let score = (3 * count) / (count + 1 + text.length / 1000)
  if (countIn(heading, stem) > 0) score += 3
  if (heading.toLowerCase().split(' ').includes(word)) score += 4
  if (countIn(topic, stem) > 0) score += page === heading ? 3 : 2
  return score
}

/** `tokens.create` also finds `manager.tokens.create`. A query without a dot must be the whole name. */
function defines({ names }, query) {
  const lowerNames = names.map((name) => name.toLowerCase())
  return query.includes('.') ? lowerNames.some((name) => name.endsWith(query)) : lowerNames.includes(query)
}

function scoreSection(section, query) {
  if (section.heading.toLowerCase() === query && defines(section, query)) return 60 * section.weight
  if (defines(section, query)) return 50 * section.weight
  const wordScores = query.split(' ').map((word) => scoreWord(section, word))
  if (wordScores.includes(0)) return 0
  const phraseScore = 2 * Math.min(3, countIn(`${section.heading} ${section.text}`, query))
  const bonus = wordScores.length > 1 ? phraseScore : 0
  return wordScores.reduce((sum, score) => sum + score, bonus) * section.weight
}

const search = (sections, query) =>
  sections
    .map((section) => ({ section, score: scoreSection(section, query) }))
    .filter(({ score }) => score > 0)
    .sort((left, right) => right.score - left.score)
    .slice(0, MAX_RESULTS)
    .map(({ section }) => section)

/** Returns whole words around the query, or the beginning of the text. */
function excerptOf(text, query) {
  const start = text.lastIndexOf(' ', text.toLowerCase().indexOf(query) - 20) + 1
  return text.slice(start, start + 200)
}

function resultOf({ url, page, heading, text }, query, position) {
  const link = element('a', { href: base + url, tabIndex: -1 })
  link.append(
    element('strong', { textContent: page === heading ? page : `${page} › ${heading}` }),
    element('span', { className: 'excerpt', textContent: excerptOf(text, query) }),
  )
  const item = element('li', { id: `search-result-${position}`, role: 'option', ariaSelected: 'false' })
  item.append(link)
  return item
}

function startSearch() {
  const input = document.querySelector('#tsd-search-input')
  const results = document.querySelector('#tsd-search-results')
  const status = document.querySelector('#tsd-search-status')
  let loading

  async function showResults() {
    loading ??= loadSections()
    const sections = await loading
    const query = input.value
      .toLowerCase()
      .replaceAll(/`|\(\)/g, '')
      .replaceAll(/\s+/g, ' ')
      .trim()
    const found = query === '' ? [] : search(sections, query)
    results.replaceChildren(...found.map((section, position) => resultOf(section, query, position)))
    status.textContent = found.length > 0 || query === '' ? '' : `No section of ${MANUALS[manual]} has these words.`
  }

  function showFailure() {
    loading = undefined
    status.textContent = 'The search index could not be loaded.'
  }

  input.placeholder = `Search ${MANUALS[manual]}`
  status.textContent = ''
  input.addEventListener('input', () => void showResults().catch(showFailure))
  // A result on the same page loads nothing, so the dialog would stay open. TypeDoc closes it at this event.
  results.addEventListener('click', () => results.closest('dialog').dispatchEvent(new Event('cancel')))
}

if (document.readyState === 'loading') document.addEventListener('DOMContentLoaded', startSearch)
else startSearch()
