// Refreshes the overview while it is visible, and says when it does not. The page also works without this script.
'use strict'
{
  const every = 5000
  const patience = 30000
  const live = document.getElementById('live')
  const control = document.querySelector('.live-control')
  const toggle = document.getElementById('live-toggle')
  const note = document.getElementById('live-note')
  const announce = document.getElementById('announce')
  const dead = () => document.getElementById('dead-count').textContent
  let on = true
  let busy = false
  let lost = false

  // New content would take away the keyboard's focus, or a selection.
  const hindrance = () => {
    if (live.querySelector(':focus-visible')) return 'Not refreshing while it has the focus'
    return getSelection().isCollapsed ? '' : 'Not refreshing while text is selected'
  }

  const showState = () => {
    const held = on ? hindrance() : ''
    control.classList.toggle('off', !on || held !== '')
    control.classList.toggle('lost', on && lost)
    note.textContent = on && lost ? 'Not refreshing: no answer' : held
  }

  const renew = async () => {
    if (!on || busy || document.hidden || hindrance()) return
    busy = true
    try {
      const answer = await fetch(location.origin + location.pathname + location.search, { credentials: 'same-origin', signal: AbortSignal.timeout(patience) })
      const fresh = new DOMParser().parseFromString(await answer.text(), 'text/html').getElementById('live')
      if (!answer.ok || !fresh) throw new Error(String(answer.status))
      lost = false
      if (hindrance()) return
      const open = [...live.querySelectorAll('details[open]')].map(d => d.id)
      const before = dead()
      live.replaceChildren(...fresh.childNodes)
      for (const id of open) document.getElementById(id)?.setAttribute('open', '')
      if (dead() !== before) announce.textContent = 'Dead messages: ' + dead()
    } catch {
      if (!lost) announce.textContent = 'The page cannot be renewed'
      lost = true
    } finally {
      busy = false
      showState()
    }
  }

  control.hidden = false
  toggle.addEventListener('click', () => {
    on = !on
    toggle.setAttribute('aria-pressed', String(on))
    showState()
  })
  for (const event of ['focusin', 'focusout', 'keyup', 'selectionchange']) document.addEventListener(event, () => setTimeout(showState))
  document.addEventListener('visibilitychange', renew)
  setInterval(renew, every)
}
