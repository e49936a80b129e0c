// Loads the page again every few seconds, and updates its elements with `data-live`. The page works without this.
const PAUSE_MS = 3000

/** Returns where a link or a button leads. That identifies it, also after its row has moved. */
const targetOf = (control) => control.href ?? control.form?.action

/** Replaces the content, and keeps the focus on the same link or button. If that is gone, the element gets the focus. */
function update(element, freshElement) {
  const focused = element.contains(document.activeElement) ? document.activeElement : undefined
  element.replaceChildren(...freshElement.childNodes)
  if (focused === undefined) return
  const controls = [...element.querySelectorAll('a, button')]
  const sameControl = controls.find((control) => targetOf(control) === targetOf(focused))
  const nextFocused = sameControl ?? element
  nextFocused.focus({ preventScroll: true })
}

async function refresh() {
  const response = await fetch(`/${location.search}`, { signal: AbortSignal.timeout(10_000) })
  if (response.redirected) return location.assign(response.url) // The session has ended.
  if (!response.ok) throw new Error(`the server has answered with ${response.status}`)
  const freshPage = new DOMParser().parseFromString(await response.text(), 'text/html')
  for (const element of document.querySelectorAll('[data-live]')) {
    const freshElement = freshPage.getElementById(element.id)
    if (!element.isEqualNode(freshElement)) update(element, freshElement)
  }
}

// The Back button can bring a page back from memory. Its notice is outdated, and its forms have used ids.
addEventListener('pageshow', ({ persisted }) => {
  if (persisted) location.replace(`/${location.search}`)
})

const staleWarning = document.getElementById('stale')
while (true) {
  await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
  if (document.hidden) continue
  try {
    await refresh()
    staleWarning.hidden = true
  } catch {
    staleWarning.hidden = false
  }
}
