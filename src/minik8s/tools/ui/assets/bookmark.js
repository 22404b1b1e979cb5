// The script of the page for a URL with an earlier token: it continues with the token that `live.js` has remembered.

function continueWithNewestToken() {
  const url = new URL(location.href);
  const newest = localStorage.getItem("token");
  if (!newest || newest === url.searchParams.get("token")) return;
  url.searchParams.set("token", newest);
  location.replace(url);
}

addEventListener("storage", continueWithNewestToken);
continueWithNewestToken();
