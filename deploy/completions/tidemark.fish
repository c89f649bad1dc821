complete -c tidemark -a '(env COMP_LINE=(commandline -cp) tidemark)'
