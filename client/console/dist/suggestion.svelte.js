import{b as n}from"./svelte.js";function a(s,o){let e=!1;n(()=>{const t=s();if(!t||e)return;e=!0;const[r,f]=t;r&&!f&&o(r)})}export{a as s};
