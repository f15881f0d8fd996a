// Runs before anything is drawn: the theme that was chosen here, else the system's.
try {
  const theme = localStorage.getItem('trine-theme');
  if (theme) document.documentElement.dataset.theme = theme;
} catch { /* storage is off: the system's theme */ }

// Who is logged in is asked while the modules are on their way; main.js takes the answer.
window.whoami = fetch('api/whoami', { headers: { 'X-Trine-Console': '1' }, cache: 'no-store' });
window.whoami.catch(() => {});
