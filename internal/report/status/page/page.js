// Keeps the page current with the events of the agent, and filters the addresses. The page is
// complete without it.
'use strict'

const byID = id => document.getElementById(id)
const rows = byID('rows')
const filter = byID('filter')
const sections = ['agent', 'now', 'warnings', 'summary', 'timeline', 'moves', 'transitions', 'checks', 'hosts']
const again = 5000 // ms until the next try, where the browser does not try by itself
const silence = 10000 // ms without an event, of which there is one every second, until the connection is lost

let version = document.documentElement.dataset.version // of what the page shows
let heard = Date.now()
let stream, retry

function elementsOf(html) {
  const template = document.createElement('template')
  template.innerHTML = html // escaped by the agent; the security policy forbids scripts in it
  return [...template.content.children]
}

// place inserts a row where its order says, as the agent does.
function place(row) {
  let low = 0
  for (let high = rows.children.length; low < high;) {
    const middle = (low + high) >> 1
    if (rows.children[middle].dataset.order < row.dataset.order) low = middle + 1
    else high = middle
  }
  rows.insertBefore(row, rows.children[low] ?? null)
}

function showRows(event) {
  for (const row of elementsOf(event.data)) {
    const old = byID(row.id)
    row.classList.add('changed')
    if (old?.dataset.order === row.dataset.order) {
      old.replaceWith(row)
      continue
    }
    old?.remove()
    place(row)
  }
}

function removeOthers(event) {
  const present = new Set(event.data.split(' '))
  for (const row of [...rows.children]) if (!present.has(row.id)) row.remove()
}

function showSections(event) {
  for (const section of elementsOf(event.data)) byID(section.id).replaceWith(section)
}

// showMatches hides the rows whose text lacks a word of the filter, as the agent does.
function showMatches() {
  const wanted = filter.value.toLowerCase().split(/\s+/).filter(Boolean)
  let shown = 0
  for (const row of rows.children) {
    const text = wanted.length ? row.textContent.toLowerCase() : ''
    row.hidden = !wanted.every(word => text.includes(word))
    if (!row.hidden) shown++
  }
  byID('matches').textContent = wanted.length ? `${shown.toLocaleString('en')} shown` : ''
}

// showAges adds to each time how long ago it was, by the clock of the agent.
function showAges() {
  const now = Date.parse(byID('clock').dateTime)
  for (const time of document.querySelectorAll('td time')) {
    const age = ageText((now - Date.parse(time.dateTime)) / 1000)
    if (time.dataset.age !== age) time.dataset.age = age
  }
}

function ageText(seconds) {
  if (seconds < 60) return `${Math.max(seconds, 0)} s`
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`
  if (seconds < 86400) return `${Math.floor(seconds / 3600)} h`
  return `${Math.floor(seconds / 86400)} d`
}

function showLink(state, text) {
  document.documentElement.dataset.link = state
  if (byID('link').textContent !== text) byID('link').textContent = text
}

function current(text) {
  heard = Date.now()
  showMatches()
  showAges()
  showLink('live', text)
}

const lost = () => showLink('lost', `Connection lost: this is the state of ${byID('clock').textContent}`)

function follow() {
  clearTimeout(retry)
  stream?.close()
  heard = Date.now()
  stream = new EventSource(`events?from=${version}`)
  stream.addEventListener('sections', showSections)
  stream.addEventListener('present', removeOthers)
  stream.addEventListener('rows', showRows)
  stream.addEventListener('edition', event => {
    version = event.data
    current('live')
  })
  // The browser connects again by itself, except after an answer such as 503.
  stream.onerror = () => stream.readyState === EventSource.CLOSED ? load() : lost()
}

// load takes the whole page, because the agent has no stream for it or does not answer.
async function load() {
  const refused = stream
  try {
    const answer = await fetch(location.href, { signal: AbortSignal.timeout(again) })
    if (!answer.ok) throw new Error(answer.statusText)
    const page = new DOMParser().parseFromString(await answer.text(), 'text/html')
    if (stream !== refused) return // there is another one, which knows better
    for (const id of sections) byID(id).replaceWith(page.getElementById(id))
    rows.replaceChildren(...page.getElementById('rows').children)
    version = page.documentElement.dataset.version
    current(`loaded every ${again / 1000} s, because too many pages follow this agent`)
  } catch {
    lost()
  }
  if (stream === refused) retry = setTimeout(follow, again)
}

filter.addEventListener('input', () => {
  showMatches()
  const url = new URL(location)
  if (filter.value) url.searchParams.set('q', filter.value)
  else url.searchParams.delete('q')
  history.replaceState(null, '', url)
})
filter.form.addEventListener('submit', event => event.preventDefault())

// Nobody watches a hidden page, and browsers allow only six connections to a server.
document.addEventListener('visibilitychange', () => {
  if (!document.hidden) return follow()
  clearTimeout(retry)
  stream?.close()
})

setInterval(() => {
  if (document.hidden || Date.now() - heard < silence) return
  lost()
  follow()
}, 1000)

showMatches() // a browser may have kept the filter
showAges()
if (!document.hidden) follow()
