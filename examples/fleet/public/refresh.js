// Loads the page again every few seconds, and replaces its elements with `data-live`. The page works without this.
const PAUSE_MS = 3000

async function refresh() {
  const response = await fetch(location.href, { signal: AbortSignal.timeout(10_000) })
  if (response.redirected) return location.reload() // The session has ended.
  if (!response.ok) throw new Error(`the server has answered with ${response.status}`)
  const freshPage = new DOMParser().parseFromString(await response.text(), 'text/html')
  for (const element of document.querySelectorAll('[data-live]')) {
    const freshElement = freshPage.getElementById(element.id)
    const hasFocus = element.contains(document.activeElement)
    if (!hasFocus && !element.isEqualNode(freshElement)) element.replaceWith(freshElement)
  }
}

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
