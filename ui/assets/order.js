// A browser may keep a page for Back. An action's question must give way to its result then.
'use strict'
addEventListener('pageshow', event => {
  if (event.persisted) location.reload()
})
