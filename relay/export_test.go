package relay

var NoteProgress = noteProgress
