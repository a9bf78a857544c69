troupe_library(scheduling)
